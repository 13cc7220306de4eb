package fsm

import (
	"testing"

	"example.com/gstate/tree"
)

func TestNoNewDataIgnoresRecipesAndRemovals(t *testing.T) {
	for name, c := range map[string]struct {
		write Operation
		want  Code
	}{
		"a new sibling":     {set(t, "r.new", `1`), CodeConflict},
		"a changed leaf":    {set(t, "r.parts.a.n", `2`), CodeConflict},
		"an empty array":    {set(t, "r.new", `[]`), CodeConflict},
		"an empty object":   {set(t, "r.new", `{}`), CodeOK},
		"a task":            {set(t, "r.mail.tasks.l.value", `1`), CodeOK},
		"a sequence":        {set(t, "r.parts.a.ids", `4`), CodeOK},
		"a removed recipe":  {deletion("r", "mail"), CodeOK},
		"a removed subtree": {deletion("r"), CodeOK},
		"another path":      {set(t, "t", `1`), CodeOK},
	} {
		d := withRecipes(t, NoNewDataLevel)
		condition := Condition{Kind: CondNoNewData, Path: tree.Path{"r"}, Revision: d.State().Tree.Revision()}
		d.must(c.write)
		answer, _ := d.send(d.encode(Transaction{Conditions: []Condition{condition}}))
		if answer.Code != c.want {
			t.Errorf("%s: got %v, want %v", name, answer.Code.Err(), c.want.Err())
		}
	}
}
