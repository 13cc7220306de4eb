package strictjson

import (
	"fmt"
	"strings"
	"testing"
)

func TestReaderAcceptsOnlyOneWellFormedDocument(t *testing.T) {
	for text, want := range map[string]string{
		`{"a": [1, 9007199254740993], "A": []} `: "a 1 9007199254740993 A <nil>",
		`{"a": [], "a": []}`:                     `a at 13: "a" appears twice`,
		`{"a": {}}`:                              "a at 7: expected an array, got {",
		`7`:                                      "at 1: expected an object, got 7",
		`{} 1`:                                   "at 3: unexpected data after the document",
		``:                                       "at 0: unexpected EOF",
		`{"a": [`:                                "a at 7: unexpected EOF",
		`{"a": [ {"b" : 1,"b":2} , "\ud800"]}`:   `a {"b" : 1,"b":2} "\ud800" <nil>`,
		`{"a": [], "\u0061": []}`:                `a at 18: "a" appears twice`,
		`{"a": [1, ]}`:                           "a 1 at 10: invalid character ']'",
		`{"a": [}`:                               "a at 7: invalid character '}'",
	} {
		r := NewReader([]byte(text), func(offset int64, err error) error { return fmt.Errorf("at %d: %w", offset, err) })
		var read []any
		err := r.Object(func(name string) error {
			read = append(read, name)
			return r.Array(func() error {
				element, err := r.Raw()
				if err == nil {
					read = append(read, string(element))
				}
				return err
			})
		})
		if err == nil {
			err = r.End("document")
		}
		if got := fmt.Sprintln(append(read, err)...); !strings.HasPrefix(got, want) {
			t.Errorf("%s: got %s, want %s", text, got, want)
		}
	}
}
