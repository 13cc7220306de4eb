package owned

import (
	"maps"
	"slices"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestStateMachineProtectsTheSameParts(t *testing.T) {
	record, recipe := tree.Path{"record"}, tree.Path{"record", "recipe"}
	for kind, keys := range parts {
		if !RecordsProgress(kind) {
			continue
		}
		for _, key := range append(slices.Sorted(maps.Keys(keys)), "config") {
			draft := fsm.NewDraft(tree.New())
			stored := draft.Apply(protocol.Transaction{Operations: []protocol.Operation{
				protocol.Declare{Path: recipe, Kind: kind, Class: protocol.ClassProgress}.Operation(),
				{Kind: protocol.OpPut, Path: recipe.Child(key, "unit", "value"), Value: tree.IntValue(1)},
			}})
			got := draft.Apply(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpPut, Path: record}}})
			want := protocol.CodeOK
			if IsPart(kind, key) {
				want = protocol.CodeRecipeInUse
			}
			if stored.Code != protocol.CodeOK || got.Code != want {
				t.Errorf("child %q of a %s: storing it gives %v, and overwriting it %v; want %v", key, kind, stored.Code.Err(), got.Code.Err(), want.Err())
			}
		}
	}
}
