package tree

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// checkListSplices compares the splices of two incremental results with those of results that have only their values.
func checkListSplices(t *testing.T, old, new *Result, before, now *Tree) (splices []Splice, ok bool) {
	t.Helper()
	splices, ok = Internals.ListSplices(new, old)
	byValue, okByValue := Internals.ListSplices(Internals.UnlimitedResult(new.query, now), Internals.UnlimitedResult(old.query, before))
	was, _ := old.Value()
	is, _ := new.Value()
	same := func(a, b Splice) bool { return a.Index == b.Index && a.Old.Equal(b.Old) && a.New.Equal(b.New) }
	if ok != okByValue || !slices.EqualFunc(splices, byValue, same) || ok && !spliced(was, splices).Equal(is) {
		t.Fatalf("%v\nfrom %v\nto   %v\ngot %v, %t\nand by value %v, %t", new.query, was, is, splices, ok, byValue, okByValue)
	}
	return splices, ok
}

func TestListSplicesOfRandomQueries(t *testing.T) {
	for seed := range tier.Pick(60, 1000) {
		w := resultGenerator{rand.New(rand.NewPCG(uint64(seed), 3)), seed%2 == 1}
		before := New()
		results := make([]*Result, 10)
		for i := range results {
			results[i] = w.query().Result(before)
		}
		for range 30 {
			edit := before.Edit()
			w.write(edit)
			now := edit.Tree()
			for i, old := range results {
				results[i] = old.Next(before, now)
				if old.Err() == nil && results[i].Err() == nil {
					checkListSplices(t, old, results[i], before, now)
				}
			}
			before = now
		}
	}
}

// Most rows are equal to many others, so that an alignment by their keys would differ from one by their values.
func TestListSplicesDependOnlyOnValues(t *testing.T) {
	for _, text := range []string{`r[order rank] {v}`, `r[order rank limit 100] {v}`, `r[] {v}`, `r[] $key`, `r[v > 0] {v}`} {
		q, err := ParseQueryText(text)
		must(t, err)
		random, before := rand.New(rand.NewPCG(5, 6)), New()
		result := q.Result(before)
		for step := range tier.Pick(60, 2000) {
			edit, writes := before.Edit(), 1+random.IntN(3)
			if step%20 == 0 {
				writes = 200
			}
			for range writes {
				at := Path{"r", fmt.Sprint("k", random.IntN(300))}
				row := ObjectValue(map[string]Value{"v": IntValue(random.Int64N(3)), "rank": IntValue(random.Int64N(50))})
				must(t, edit.Set(at, row))
				if random.IntN(4) == 0 {
					must(t, edit.Remove(at))
				}
			}
			now := edit.Tree()
			next := result.Next(before, now)
			splices, ok := checkListSplices(t, result, next, before, now)
			rows := 0
			for _, s := range splices {
				rows += max(s.Old.Len(), s.New.Len())
			}
			if writes == 1 && (!ok || rows > 2) {
				t.Fatalf("%s: one write gives %v, %t", text, splices, ok)
			}
			result, before = next, now
		}
	}
}
