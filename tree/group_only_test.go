package tree

import (
	"math/rand/v2"
	"slices"
	"strconv"
	"testing"
)

// The oracle is a second tree that gets only the entries to keep.
func TestOnlyIsTheResultOfATreeWithoutTheOtherEntries(t *testing.T) {
	nested, err := Internals.ParseGroup("all.*.apps")
	must(t, err)
	isEven := func(entry Item) bool { n, _ := entry.Child("n"); return n.Value().Int()%2 == 0 }
	for _, g := range []Group{Internals.ChildrenOf(Path{"all"}), nested} {
		r, query, entries := rand.New(rand.NewPCG(1, 2)), Subtree(g.Root()), map[string]int{}
		all := treeOf(t, `{"all":{}}`)
		wanted := query.Result(all)
		for range 100 {
			edit, before := all.Edit(), query.Result(all)
			for range 1 + r.IntN(5) {
				key, n := strconv.Itoa(r.IntN(150)), r.IntN(4)
				if g.match != nil {
					key = Path{"all", strconv.Itoa(r.IntN(20)), "apps", key}.String()
				}
				path, _ := g.Path(key)
				entries[key] = n
				must(t, edit.Set(path.Child("n"), IntValue(int64(n))))
			}
			even := treeOf(t, `{"all":{}}`).Edit()
			for key, n := range entries {
				path, _ := g.Path(key)
				if n%2 == 0 {
					must(t, even.Set(path.Child("n"), IntValue(int64(n))))
				}
			}
			all = edit.Tree()
			now, want := query.Result(all), query.Result(even.Tree())
			if !g.Only(now, nil, isEven).Equal(want) {
				t.Fatalf("%v: got %v, want %v", g, g.Only(now, nil, isEven).Item().Value(), want.Item().Value())
			}
			deltas := g.Only(now, before, isEven).Deltas(g.Only(before, now, isEven))
			if !slices.Equal(deltaTexts(deltas), deltaTexts(want.Deltas(wanted))) {
				t.Fatalf("%v: got the deltas %v, want %v", g, deltas, want.Deltas(wanted))
			}
			wanted = want
		}
	}
}

func deltaTexts(deltas []Delta) (texts []string) {
	for _, d := range deltas {
		texts = append(texts, d.Path.String()+" "+d.Old.String()+" "+d.New.String())
	}
	return texts
}

func TestOnlyFindsNoEntriesInAnotherKindOfItem(t *testing.T) {
	g := Internals.ChildrenOf(Path{"all"})
	for _, stored := range []string{`[{"n":1}]`, `"text"`} {
		only := g.Only(Subtree(g.Root()).Result(treeOf(t, `{"all":`+stored+`}`)), nil, func(Item) bool { return true })
		if only.Item().Value().String() != "{}" {
			t.Errorf("%s: got %v", stored, only.Item().Value())
		}
	}
}
