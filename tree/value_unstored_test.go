package tree

import (
	"errors"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"
)

func TestValueOfRejectsContentThatWouldBeLostWhole(t *testing.T) {
	type Date time.Time
	type Set struct {
		sync.Mutex
		members map[string]bool
	}
	type cache struct{ hits int }
	type Base struct{ Name string }
	type withDate struct {
		Date
		Name string
	}
	day, count, held := Date(time.Unix(1e9, 0)), new(atomic.Int64), new(sync.Mutex)
	count.Store(1)
	held.Lock()
	defer held.Unlock()
	for name, value := range map[string]any{
		"Date": day, "tree.Date": struct{ Born Date }{day}, ".Date has": withDate{Date: day}, "Date has no": []any{map[string]*Date{"a": &day}},
		"errorString": errors.New("x"), "atomic.Int64": count, "Set": &Set{members: map[string]bool{"a": true}},
	} {
		_, err := ValueOf(value)
		if !errors.Is(err, ErrInvalid) || !strings.Contains(err.Error(), name) {
			t.Errorf("%T: got %v, want ErrInvalid with %q", value, err, name)
		}
	}
	for _, c := range []struct {
		want  string
		value any
	}{
		{`{}`, Date{}},
		{`{"a":{}}`, map[string]struct{}{"a": {}}},
		{`{}`, struct {
			Born Date `json:"-"`
		}{day}},
		{`{"Mu":{}}`, struct{ Mu *sync.Mutex }{held}},
		{`{"N":1}`, struct {
			*sync.Mutex
			*Date
			cache
			N, n int
		}{held, nil, cache{1}, 1, 2}},
		{`{"Name":"outer"}`, struct {
			Base
			Name string
		}{Base{"hidden"}, "outer"}},
	} {
		got, err := ValueOf(c.value)
		if err != nil || got.String() != c.want {
			t.Errorf("%T: got %v, %v; want %s", c.value, got, err, c.want)
		}
	}
}
