package fsm

import (
	"fmt"
	"slices"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestOtherWritersCannotMakeASearchTooLarge(t *testing.T) {
	const entries = 1000
	edit := tree.New().Edit()
	for i := range entries {
		err := edit.Set(tree.Path{"map", fmt.Sprint(i), "n"}, tree.IntValue(0))
		if err != nil {
			t.Fatal(err)
		}
	}
	search := []protocol.Condition{{Kind: protocol.CondSearched, Path: tree.Path{"map"}, Searched: searchedFor(t, 1)}} // every entry is newer
	draft := NewView(edit.Tree())
	for _, test := range []struct {
		searches int
		want     protocol.Code
	}{{40, protocol.CodeOK}, {maxSearchWork / entries, protocol.CodeConflict}, {40, protocol.CodeOK}} {
		answer := draft.Apply(protocol.Transaction{Conditions: slices.Repeat(search, test.searches)})
		if answer.Code != test.want || draft.cost.spent != 0 {
			t.Errorf("%d searches: got %v at the cost %d, want %v at no cost", test.searches, answer.Code, draft.cost.spent, test.want)
		}
	}
}

func searchedFor(t *testing.T, value int) *tree.Searched {
	t.Helper()
	filter, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$count","where":{"n":%d}}`, value))
	if err != nil {
		t.Fatal(err)
	}
	return &tree.Searched{Filter: filter}
}
