package disasters

import (
	"encoding/json"
	"errors"
	"testing"

	"example.com/gstate/tree"
)

func TestCheckRevertOnThePathOfAFormerLock(t *testing.T) {
	const locked = `{"lock":{"AAAAAAAAAAAAAAAAAAAAAAAAAA":1}}`
	path := documentsPath.Child("d0")
	for name, test := range map[string]struct {
		past, planned, concurrent, result string // "" is a missing item
		valid                             bool
	}{
		"a new leaf stays":           {``, ``, `5`, `5`, true},
		"a new array stays":          {`{}`, `{}`, `[1]`, `[1]`, true},
		"a new object stays":         {`[]`, `[]`, `{"a":1}`, `{"a":1}`, true},
		"a deletion stays":           {`{"a":1,"lock":{}}`, `{"a":2,"lock":{}}`, `{"a":2}`, `{"a":1}`, true},
		"a new kind stays":           {`[7]`, `[7]`, `{"0":7}`, `{"0":7}`, true},
		"a new element is missed":    {`[7]`, `[7]`, `{"0":8}`, `{"0":8}`, false},
		"a kind is not reverted":     {`[7]`, `{"0":7}`, `{"0":7}`, `{"0":7}`, false},
		"a changed leaf is missed":   {`4`, `4`, `5`, `5`, false},
		"the revert writes garbage":  {`{}`, `{}`, `5`, `6`, false},
		"the revert does nothing":    {`{}`, `5`, `5`, `5`, false},
		"an array returns as object": {`[7]`, `[]`, `{}`, `{"0":7}`, false},
		"an array joins an object":   {`[7]`, `[]`, `{"b":2}`, `{"0":7,"b":2}`, false},
		"an array has no leaves":     {`[[],{}]`, `[]`, `{}`, `{"0":[],"1":{}}`, false},
	} {
		t.Run(name, func(t *testing.T) {
			past := timeline{tree.New()}
			for i, text := range []string{test.past, locked, test.planned, test.concurrent, test.result} {
				edit := past[i].Edit()
				err := edit.Set(tree.Path{string(rune('a' + i))}, tree.Value{}) // every step takes a revision
				if value, _ := tree.ParseJSON([]byte(text)); err == nil && text == "" {
					err = edit.Delete(path)
				} else if err == nil {
					err = errors.Join(edit.Set(path, value), edit.Replace(path, value))
				}
				if err != nil {
					t.Fatal(err)
				}
				edit.Commit()
				past = append(past, edit.Tree())
			}
			var d disasters
			d.mu.eras = []*era{{past: past}}
			w := &keyedWrite{revert: &revertRequest{path, 1, 3}, first: &response{Revision: 5, Changes: []json.RawMessage{nil}}}
			if finding := d.checkRevert(w); (finding == "") != test.valid {
				t.Errorf("the finding is %q; want valid = %v", finding, test.valid)
			}
		})
	}
}
