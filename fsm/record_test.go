package fsm

import (
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestPutKeepsOnlyWhatIsNotAField(t *testing.T) {
	const stored = `{"Name":"old","admin":true,"empty":{},"labels":{"a":1},"list":[{"a":1}],"orders":{"o1":1}}`
	for name, c := range map[string]struct {
		keeps      protocol.Keep
		omitted    []string
		json, want string
	}{
		"objects":             {protocol.KeepObjects, nil, `{"name":"new"}`, `{"labels":{"a":1},"name":"new","orders":{"o1":1}}`},
		"an omitted map":      {protocol.KeepObjects, []string{"labels"}, `{}`, `{"orders":{"o1":1}}`},
		"a written map":       {protocol.KeepObjects, nil, `{"labels":{"b":2}}`, `{"labels":{"b":2},"orders":{"o1":1}}`},
		"maps in other cases": {protocol.KeepObjects, []string{"LABELS"}, `{"Orders":null}`, `{"Orders":null}`},
		"all others":          {protocol.KeepOthers, []string{"labels"}, `{"name":"new"}`, `{"admin":true,"empty":{},"list":[{"a":1}],"name":"new","orders":{"o1":1}}`},
		"no object":           {protocol.KeepObjects, nil, `null`, `null`},
	} {
		d := newDriver(t, protocol.KeepLevel)
		d.must(set(t, "r", stored))
		put := writeText(t, protocol.OpPut, "r", c.json)
		put.Keeps, put.Omitted = c.keeps, c.omitted
		d.must(put)
		got := d.item("r").Value().String()
		if got != c.want {
			t.Errorf("%s: got %s, want %s", name, got, c.want)
		}
	}
}

func TestClearedMapDoesNotStayForItsSequence(t *testing.T) {
	for _, keeps := range []protocol.Keep{protocol.KeepRecipes, protocol.KeepObjects} {
		d := withRecipes(t, protocol.KeepLevel)
		put := writeText(t, protocol.OpPut, "r", `{}`)
		put.Keeps, put.Omitted = keeps, []string{"ids", "mail", "parts"}
		answer, _ := d.try(put)
		if answer.Code != protocol.CodeRecipeInUse {
			t.Errorf("class %d: got %v, want a refusal", keeps, answer.Code.Err())
		}
		put.Omitted = put.Omitted[:2]
		d.must(put)
		if !d.item("r", "ids").Exists() || !d.item("r", "mail", "tasks", "k").Exists() || !d.item("r", "parts", "a", "ids").Exists() {
			t.Errorf("class %d: got %v, want all recipes", keeps, d.item("r").Value())
		}
	}
}

func TestFieldsUnmodifiedIgnoresOnlyOtherChildren(t *testing.T) {
	remove := func(path string) protocol.Operation {
		return protocol.Operation{Kind: protocol.OpDelete, Path: parsePath(t, path)}
	}
	const stored = `{"labels":{"a":1},"name":"a","orders":{"o1":1}}`
	for name, c := range map[string]struct {
		writes []protocol.Operation
		holds  bool
	}{
		"no write":                {nil, true},
		"other children":          {[]protocol.Operation{set(t, "r", `{"orders":{"o2":1},"count":1}`), remove("r.orders")}, true},
		"a changed field":         {[]protocol.Operation{set(t, "r.name", `"b"`)}, false},
		"a removal in a field":    {[]protocol.Operation{remove("r.labels.a")}, false},
		"a removed field":         {[]protocol.Operation{remove("r.name")}, false},
		"one field for another":   {[]protocol.Operation{remove("r.name"), set(t, "r.plan", `1`)}, false},
		"a field in another case": {[]protocol.Operation{set(t, "r.NAME", `"b"`)}, false},
		"a new record":            {[]protocol.Operation{remove("r"), set(t, "r", stored)}, false},
		"no record":               {[]protocol.Operation{remove("r")}, false},
	} {
		d := newDriver(t, protocol.KeepLevel)
		d.must(set(t, "r", stored))
		condition := protocol.Condition{Kind: protocol.CondFieldsUnmodified, Path: tree.Path{"r"}, Revision: d.State().Tree.Revision(), Fields: []string{"labels", "name", "plan"}, Stored: 2}
		for _, o := range c.writes {
			d.must(o)
		}
		if NewDraft(d.State().Tree).Hold([]protocol.Condition{condition}) != c.holds {
			t.Errorf("%s: want the condition to be %t", name, c.holds)
		}
	}
}
