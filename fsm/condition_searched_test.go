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

func TestAConditionThatExceedsTheWorkLimitSelectsNoBranch(t *testing.T) {
	const entries = 1000
	members := map[string]tree.Value{}
	for i := range entries {
		members[fmt.Sprint("k", i)] = parseValue(t, `{"n":0}`)
	}
	holds := protocol.Condition{Kind: protocol.CondResult, Query: searchedFor(t, 1).Filter.At(tree.Path{"map"}), Sum: protocol.SumResult(tree.IntValue(0), true)}
	for level, want := range map[protocol.Level]protocol.Code{protocol.UndecidedLevel - 1: protocol.CodeOK, protocol.UndecidedLevel: protocol.CodeTooLarge} {
		d := newDriver(t, level)
		d.must(write(protocol.OpSet, tree.ObjectValue(members), "map"))
		conditions := slices.Repeat([]protocol.Condition{holds}, MaxQueryWork/entries+1)
		answer, _ := d.send(d.encode(protocol.Transaction{Conditions: conditions, HasElse: true, Else: []protocol.Operation{set(t, "other", "1")}}))
		if answer.Code != want || d.item("other").Exists() != (want == protocol.CodeOK) {
			t.Errorf("level %d: got %+v, want %v", level, answer, want)
		}
	}
}

func TestBothBranchesRequireTheFinalSearches(t *testing.T) {
	d := newDriver(t, protocol.SearchLevel)
	d.must(set(t, "map.a.n", "1"))
	search := func(n int) protocol.Condition { // every entry is newer
		return protocol.Condition{Kind: protocol.CondSearched, Path: tree.Path{"map"}, Searched: searchedFor(t, n)}
	}
	holds, fails := protocol.Condition{Kind: protocol.CondExists, Path: tree.Path{"map"}}, protocol.Condition{Kind: protocol.CondMissing, Path: tree.Path{"map"}}
	for i, c := range []struct {
		conditions []protocol.Condition
		want       protocol.Answer
	}{
		{[]protocol.Condition{holds, search(2)}, protocol.Answer{}},
		{[]protocol.Condition{fails, search(2)}, protocol.Answer{At: 1, Else: true}},
		{[]protocol.Condition{holds, search(2), search(1)}, protocol.Answer{Code: protocol.CodeConflict, At: 3}},
		{[]protocol.Condition{fails, search(1)}, protocol.Answer{Code: protocol.CodeConflict, At: 2}},
	} {
		got, _ := d.send(d.encode(protocol.Transaction{Conditions: c.conditions, HasElse: true}))
		if got.Code != c.want.Code || got.At != c.want.At || got.Else != c.want.Else {
			t.Errorf("case %d: got %+v, want %+v", i, got, c.want)
		}
	}
}
