package fsm

import (
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestNoNewDataIgnoresRecipesAndRemovals(t *testing.T) {
	for name, c := range map[string]struct {
		write protocol.Operation
		want  protocol.Code
	}{
		"a new sibling":     {set(t, "r.new", `1`), protocol.CodeConflict},
		"a changed leaf":    {set(t, "r.parts.a.n", `2`), protocol.CodeConflict},
		"an empty array":    {set(t, "r.new", `[]`), protocol.CodeConflict},
		"an empty object":   {set(t, "r.new", `{}`), protocol.CodeOK},
		"a task":            {set(t, "r.mail.tasks.l.value", `1`), protocol.CodeOK},
		"a sequence":        {set(t, "r.parts.a.ids", `4`), protocol.CodeOK},
		"a removed recipe":  {deletion("r", "mail"), protocol.CodeOK},
		"a removed subtree": {deletion("r"), protocol.CodeOK},
		"another path":      {set(t, "t", `1`), protocol.CodeOK},
	} {
		d := withRecipes(t, protocol.NoNewDataLevel)
		condition := protocol.Condition{Kind: protocol.CondNoNewData, Path: tree.Path{"r"}, Revision: d.State().Tree.Revision()}
		d.must(c.write)
		answer, _ := d.send(d.encode(protocol.Transaction{Conditions: []protocol.Condition{condition}}))
		if answer.Code != c.want {
			t.Errorf("%s: got %v, want %v", name, answer.Code.Err(), c.want.Err())
		}
	}
}
