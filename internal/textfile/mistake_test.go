package textfile

import (
	"encoding/json"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestCommonMistakesAreNamed(t *testing.T) {
	for text, want := range map[string]string{
		" \n":           "the text is empty",
		"{\"a\": 1,\n}": "trailing comma",
		"[1, ]":         "trailing comma",
		"// note\n{}":   "no comments",
		"```json\n{}":   "Markdown fence",
		"[NaN]":         "no NaN",
		"[None]":        "write true, false or null",
		"{“a”: 1}":      "straight double quotes",
		"[1,\u00a02]":   "no-break space",
	} {
		_, strict := tree.ParseJSON([]byte(text))
		for _, err := range []error{strict, json.Unmarshal([]byte(text), new(any))} {
			if err := LocateJSONError([]byte(text), err); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("%q: got %v, want %q", text, err, want)
			}
		}
	}
}
