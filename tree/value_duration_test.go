package tree

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"
)

func TestDurationDecodesFromText(t *testing.T) {
	type durations struct {
		Plain, Number time.Duration
		Pointer       *time.Duration
		Quoted        time.Duration `json:",string"`
		List          []time.Duration
		Keys          map[time.Duration]time.Duration
	}
	var v Value
	text := `{"Plain":"30m","Number":5,"Pointer":"-1.5s","Quoted":"1h","List":["0",7,"1h30m"],"Keys":{"1s":"2s","3":4}}`
	if err := json.Unmarshal([]byte(text), &v); err != nil {
		t.Fatal(err)
	}
	want := durations{
		30 * time.Minute, 5, new(-1500 * time.Millisecond), time.Hour,
		[]time.Duration{0, 7, 90 * time.Minute}, map[time.Duration]time.Duration{time.Second: 2 * time.Second, 3: 4},
	}
	var got durations
	if err := v.Decode(&got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if encoded, err := ValueOf(time.Second); err != nil || encoded.String() != "1000000000" {
		t.Errorf("a second is encoded as %v, %v", encoded, err)
	}
	for _, bad := range []string{"", "30", "soon", "1d", "9999999h"} {
		var mismatch *json.UnmarshalTypeError
		if err := StringValue(bad).Decode(new(time.Duration)); !errors.As(err, &mismatch) || !strings.Contains(err.Error(), `"90s"`) {
			t.Errorf("%q: %v", bad, err)
		}
	}
	if err := StringValue("30m").Decode(new(int64)); err == nil {
		t.Error("a duration was decoded into an int64")
	}
}

func FuzzParseDuration(f *testing.F) {
	for _, seed := range []string{
		"", "0", "-0", "+0", "00", "+", "1", "s", ".s", "1.s", ".5h", "1.2.3s", "1h-1m", "--1s", "+1h30m15.25s", "1µs1μs1us1ms1ns", "1 s", "1S",
		"0.3333333333333333333333h", "9223372036854775807ns", "9223372036854775808ns", "-9223372036854775808ns", "-9223372036854775809ns",
		"2562047h47m16.854775807s", "2562047h47m17s", "2562047.9h", "99999999999999999999h",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		want, err := time.ParseDuration(text)
		got, ok := parseDuration(text)
		// Package time computes each fraction in floating point, which can be off by 1 ns.
		if ok != (err == nil) || (want-time.Duration(got)).Abs() > time.Duration(strings.Count(text, ".")) {
			t.Errorf("%q: got %d, %v, want %d, %v", text, got, ok, want, err)
		}
	})
}
