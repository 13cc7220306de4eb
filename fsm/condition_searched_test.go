package fsm

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"example.com/gstate/tree"
)

func searchedFor(t *testing.T, value int) *tree.Searched {
	t.Helper()
	filter, err := tree.ParseQuery(fmt.Appendf(nil, `{"_":"$count","where":{"n":%d}}`, value))
	if err != nil {
		t.Fatal(err)
	}
	return &tree.Searched{Filter: filter}
}

func TestSearchedIsEncodedAndNeedsItsLevel(t *testing.T) {
	bounded := searchedFor(t, 1)
	bounded.Found, bounded.Low, bounded.High = []string{"b", "c"}, new(""), new("c")
	want := Transaction{Conditions: []Condition{
		{Kind: CondSearched, Path: tree.Path{"a"}, Revision: 300, Searched: bounded},
		{Kind: CondSearched, Path: tree.Path{"a"}, Revision: 300, Searched: searchedFor(t, 2)},
	}}
	mustBeGolden(t, "command_searched.v1", transactionCommand(Header{4096, 300, 299}, want))
	got, err := DecodeCommand(golden(t, "command_searched.v1"))
	if err != nil || !reflect.DeepEqual(got.Transaction, want) || want.Level() != SearchLevel {
		t.Errorf("read as %+v with error %v, and needs level %d", got, err, want.Level())
	}
	for searched, want := range map[*tree.Searched]error{nil: tree.ErrInvalid, {Found: make([]string, maxFound+1)}: tree.ErrTooLarge} {
		err = Condition{Kind: CondSearched, Searched: searched}.Validate()
		if !errors.Is(err, want) {
			t.Errorf("got %v, want %v", err, want)
		}
	}
}

func TestOtherWritersCannotMakeASearchTooLarge(t *testing.T) {
	const entries = 1000
	edit := tree.New().Edit()
	for i := range entries {
		err := edit.Set(tree.Path{"map", fmt.Sprint(i), "n"}, tree.IntValue(0))
		if err != nil {
			t.Fatal(err)
		}
	}
	search := []Condition{{Kind: CondSearched, Path: tree.Path{"map"}, Searched: searchedFor(t, 1)}} // every entry is newer
	draft := NewView(edit.Tree())
	for _, test := range []struct {
		searches int
		want     Code
	}{{40, CodeOK}, {maxSearchWork / entries, CodeConflict}, {40, CodeOK}} {
		answer := draft.Apply(Transaction{Conditions: slices.Repeat(search, test.searches)})
		if answer.Code != test.want || draft.cost.spent != 0 {
			t.Errorf("%d searches: got %v at the cost %d, want %v at no cost", test.searches, answer.Code, draft.cost.spent, test.want)
		}
	}
}
