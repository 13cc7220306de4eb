package strictjson

import (
	"encoding/json"
	"slices"
	"testing"
)

func FuzzRawAndMembersAgreeWithObject(f *testing.F) {
	for _, text := range []string{
		`{}`, ` { } `, `null`, `7`, `"{"`, `[{"a":1}]`, `{"a":1}`, `{"a":null,"":-1.5e3}`, `{"a":`, `{"a" 1}`, ``,
		"\n{ \"a\"\t:\r[ 1 , {\"b\":\"]},\"} ] , \"c\" : true\n} 5", `{"\"\\":"\\","\u0061":"\",}","b":{"c":{}}}`,
	} {
		f.Add([]byte(text))
	}
	f.Fuzz(func(t *testing.T, input []byte) {
		read := func() Reader { return NewReader(input, func(_ int64, err error) error { return err }) }
		var whole json.RawMessage
		wantErr := read().Decode(&whole)
		text, err := read().Raw()
		if (err == nil) != (wantErr == nil) || string(text) != string(whole) {
			t.Fatalf("Raw returned %q, %v, want %q, %v", text, err, whole, wantErr)
		}
		if err != nil {
			return
		}
		var got, want []string
		for member := range Members(text) {
			var name string
			err = json.Unmarshal([]byte(`"`+string(member.Name)+`"`), &name)
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, name, string(text[member.Start:member.End]))
		}
		r := read()
		err = r.Object(func(name string) error {
			var value json.RawMessage
			err := r.Decode(&value)
			want = append(want, name, string(value))
			return err
		})
		if err != nil && len(want) > 0 { // Object stops at a duplicate name
			got = got[:len(want)]
		}
		if !slices.Equal(got, want) {
			t.Errorf("Members yielded %q, want %q", got, want)
		}
	})
}
