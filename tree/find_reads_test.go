package tree

import (
	"fmt"
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func TestResultOfFindReadsDeterminesThePage(t *testing.T) {
	unaffected, rounds := 0, tier.Pick(300, 3000)
	for seed := range rounds {
		r := rand.New(rand.NewPCG(uint64(seed), 0))
		change := func(tr *Tree) *Tree {
			edit, at := tr.Edit(), hooksPath.Child(fmt.Sprint(r.IntN(16)))
			value, err := ValueOf(randomHook(r))
			must(t, err)
			switch r.IntN(6) {
			case 0:
				must(t, edit.Set(at.Child(drawn(r, "tenant", "size", "retry", "created")), Value{}))
			case 1:
				must(t, edit.Delete(at))
			default:
				must(t, edit.Delete(at))
				must(t, edit.Set(at, value))
			}
			return edit.Tree()
		}
		tr := New()
		for range 20 {
			tr = change(tr)
		}
		where, _ := randomFilter(r, hookFields, r.IntN(3))
		search := Search{
			Where:   drawn(r, where, where, Not(where), Field("tenant").Exists(), Field("size").Missing(), Field("tenant").In()),
			OrderBy: drawn(r, "", drawn(r, hookFields...).name), Descending: r.IntN(2) == 0, Limit: r.IntN(4),
		}
		if r.IntN(3) == 0 {
			_, search.After, _ = Find[hook](tr, hooksPath, search)
		}
		page := func(tr *Tree) string {
			items, text, err := Find[hook](tr, hooksPath, search)
			must(t, err)
			for _, item := range items {
				text += fmt.Sprint(" ", item.Key(), item.Value())
			}
			return text
		}
		query, subtrees := Internals.FindReads[hook](tr, hooksPath, search)
		if len(subtrees) > 0 {
			t.Fatalf("seed %d: %+v depends on all of %v", seed, search, subtrees)
		}
		query, err := ParseQuery([]byte(query.String())) // as the members get it
		must(t, err)
		result, _ := query.Eval(tr)
		for range 10 {
			later := change(tr)
			if now, _ := query.Eval(later); !now.Equal(result) {
				continue
			}
			unaffected++
			if before, after := page(tr), page(later); before != after {
				t.Fatalf("seed %d: %v misses the change of %+v from\n%s to\n%s", seed, query, search, before, after)
			}
		}
	}
	if unaffected < 4*rounds {
		t.Errorf("only %d of %d writes left the result unchanged", unaffected, 10*rounds)
	}
}
