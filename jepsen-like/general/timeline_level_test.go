package general

import (
	"net/http"
	"testing"

	"example.com/gstate/jepsen-like/oracle"
)

// A difference with 1.0 removes the integer 1 only from feature level 3 on, and has the same response before.
func TestWriteWhoseRulesAreUnknownIsIndeterminate(t *testing.T) {
	for level, want := range map[uint64]int{2: 1, 3: 0} {
		model := timeline{root: rootOf("e")}
		for i, c := range []oracle.Clause{clause("set", model.root, []any{int64(1), 1.0}), clause("difference", model.root, []any{1.0})} {
			w := unconditional(c)
			w.Level, w.Reply = level, Reply{Status: http.StatusOK, Body: oracle.Value{V: map[string]any{
				"revision": int64(i + 1), "else": false, "results": []any{nil},
			}}}
			if err := model.write([]Write{w}); err != nil {
				t.Fatal(err)
			}
		}
		if model.indeterminate != want {
			t.Errorf("at level %d, %d writes are indeterminate, want %d", level, model.indeterminate, want)
		}
	}
}
