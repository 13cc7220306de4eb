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

func TestStateMachineFollowsAPointerToDeadLetters(t *testing.T) {
	record, queue := tree.Path{"record"}, tree.Path{"record", "queue"}
	store := queue.Child("failed")
	draft := fsm.NewDraft(tree.New())
	stored := draft.Apply(protocol.Transaction{Operations: []protocol.Operation{
		protocol.Declare{Path: queue, Kind: "queue", Class: protocol.ClassProgress}.Operation(),
		{Kind: protocol.OpPut, Path: queue.Child(PointerKey(store)), Value: tree.StringValue(store.String())},
		{Kind: protocol.OpPut, Path: store.Child("letter", "deliveries"), Value: tree.IntValue(1)},
		{Kind: protocol.OpPut, Path: store.Child("letter", QueueField), Value: tree.StringValue(queue.String())},
	}})
	value, err := tree.ParseJSON([]byte(`{"queue":{"note":1}}`))
	if err != nil {
		t.Fatal(err)
	}
	put := draft.Apply(protocol.Transaction{Operations: []protocol.Operation{{Kind: protocol.OpPut, Path: record, Value: value, Keeps: protocol.KeepObjects}}})
	_, kept := draft.Tree().Get(store.Child("letter"))
	if stored.Code != protocol.CodeOK || put.Code != protocol.CodeOK || !kept {
		t.Errorf("storing the letter gives %v, and the put %v; the letter is kept: %t", stored.Code.Err(), put.Code.Err(), kept)
	}
}
