package tree

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// TestReadsCoverAllQueryDependencies checks that removing everything outside Reads leaves the
// result unchanged.
func TestReadsCoverAllQueryDependencies(t *testing.T) {
	followed := 0
	for seed := range uint64(3000) {
		w := resultGenerator{rand.New(rand.NewPCG(seed, 2)), true}
		edit := New().Edit()
		must(t, edit.Set(nil, ObjectValue(map[string]Value{"a": w.value(3), "b": w.value(3), "c": w.value(3)})))
		whole, q := edit.Tree(), w.query()
		reads := Internals.QueryReads(q, whole, MaxAfreshWork)
		value, exists, err := q.EvalWithin(whole, MaxAfreshWork)
		if err != nil {
			continue
		}
		if len(reads) > 1 {
			followed++
		}
		rest := keep(t, whole, reads)
		if got, ok := q.Eval(rest); ok != exists || !got.Equal(value) {
			t.Fatalf("seed %d: %v of %v\ngives %v (%v); of what it reads, %q, which is %v, it gives %v (%v)",
				seed, q, whole.Root().Value(), value, exists, reads, rest.Root().Value(), got, ok)
		}
		for _, path := range Internals.ResultReads(q.Result(whole)) {
			if !slices.ContainsFunc(reads, path.Equal) {
				t.Fatalf("seed %d: the result of %v reads %q too, beside %q", seed, q, path, reads)
			}
		}
	}
	if followed < 100 {
		t.Errorf("only %d queries read elsewhere: the test looks at nothing", followed)
	}
}

// keep returns a tree with only the subtrees at the given paths.
func keep(t *testing.T, whole *Tree, paths []Path) *Tree {
	t.Helper()
	edit := New().Edit()
	for _, path := range paths {
		within := func(other Path) bool { return path.HasPrefix(other) && !other.HasPrefix(path) }
		if item, ok := whole.Get(path); ok && !slices.ContainsFunc(paths, within) {
			must(t, edit.Set(path, item.Value()))
		}
	}
	return edit.Tree()
}

func TestReadsAfterWorkLimit(t *testing.T) {
	edit := New().Edit()
	must(t, edit.Set(Path{"mine"}, LinkValue(Path{"secret"})))
	for i := range 100 {
		must(t, edit.Set(Path{"secret", fmt.Sprint(i)}, IntValue(1)))
	}
	q := query(t, `{"_": {"_": "$value"}}`).At(Path{"mine"})
	if _, _, err := q.EvalWithin(edit.Tree(), 10); err == nil {
		t.Fatal("the query is not too large")
	}
	if reads := Internals.QueryReads(q, edit.Tree(), 10); !slices.ContainsFunc(reads, Path{"secret"}.Equal) {
		t.Errorf("reads %q", reads)
	}
}
