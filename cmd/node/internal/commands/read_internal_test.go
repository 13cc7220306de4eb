package commands

import (
	"strings"
	"testing"
)

func TestQueriesAreJSONOrText(t *testing.T) {
	for text, want := range map[string]string{
		`1`: `1`, ` 1.0 `: `1`, `{}`: `1`, `.`: `{"_":"$at","path":""}`, `"1"`: `{"_":"$at","path":"1"}`, `10`: `{"_":"$at","path":"10"}`,
		`{"a":1}`: `{"a":1}`, ` { "a \"b\" \\" : {} }`: `{"a \"b\" \\":1}`, `{"a"}`: `{"a":1}`, `{"a" {b}}`: `{"a":{"b":1}}`,
		`users[] $key`: `{"_":"$at","path":"users","query":{"_":"$key"}}`,
	} {
		if got, err := parseQuery(text); err != nil || got.String() != want {
			t.Errorf("%s is read as %v, %v, want %s", text, got, err, want)
		}
	}
	for text, says := range map[string]string{`{"a":2}`: "query a: expected 1", `{"a" 2}`: "column 6", `[1]`: "column 3", `{"a":`: "line 1, column 6"} {
		if got, err := parseQuery(text); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s is read as %v, %v, want an error that says %q", text, got, err, says)
		}
	}
}
