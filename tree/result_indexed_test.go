package tree

import (
	"fmt"
	"runtime/debug"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// watched is a result that is maintained as a node does it.
type watched struct {
	orders []*Order
	result *Result
}

func newWatched(q Query, t *Tree, lookUp func(Query) []Index) *watched {
	w := new(watched)
	w.result = Internals.ShareOrder(Internals.WithIndexes(q, lookUp), func(o *Order) *Order {
		o.Defer(t)
		o.Update(t)
		w.orders = append(w.orders, o)
		return o
	}).Result(t)
	return w
}

func (w *watched) advance(old, now *Tree) {
	for _, o := range w.orders {
		o.Update(now)
	}
	w.result = w.result.Next(old, now)
}

// The indexes lag behind the results, and finally go away.
func TestResultsWithIndexesMatchAScan(t *testing.T) {
	deferred := 0
	for seed := range uint64(tier.Pick(4, 300)) {
		w, edit := newPlanWorld(t, seed)
		now := edit.Tree()
		var kept []*Result
		var indexes []Index
		for _, q := range w.indexQueries(t) {
			kept = append(kept, q.Result(now))
			indexes = append(indexes, IndexOf(kept[len(kept)-1], now))
		}
		var all []*watched
		for range 10 {
			for _, q := range w.queries(w.scope(), w.search()) {
				one := newWatched(q, now, func(Query) []Index { return indexes })
				all, deferred = append(all, one), deferred+boolOrder(len(one.orders) > 0 && one.orders[0].isDeferred())
			}
		}
		const steps = 8
		for step := range steps {
			old := now
			for range 1 + w.IntN(6) {
				w.write(t, edit)
			}
			must(t, edit.Set(Path{"target", "n"}, IntValue(int64(w.IntN(3)))))
			now = edit.Tree()
			indexes = nil
			for i := range kept {
				at, lags := now, w.IntN(2) == 0
				next := kept[i].Next(old, now)
				if lags {
					at = old
				} else {
					kept[i] = next
				}
				if step < steps-2 {
					indexes = append(indexes, IndexOf(kept[i], at))
				}
				kept[i] = next
			}
			for _, one := range all {
				one.advance(old, now)
				got, _ := one.result.Value()
				want := scanned(t, one.result.query, now)
				if !got.Equal(want) {
					t.Fatalf("seed %d, step %d: %v\ngot  %v\nwant %v", seed, step, one.result.query, got, want)
				}
			}
		}
	}
	if deferred == 0 {
		t.Error("no page has been read from an index")
	}
}

// linkedRecords is plannedRecords with a link to the item "target" in each record of t.big.m.
func linkedRecords(t testing.TB, n int) *Edit {
	edit := plannedRecords(t, n)
	must(t, edit.Set(Path{"target", "name"}, StringValue("a")))
	for _, key := range scanned(t, query(t, `{"_":"$key"}`).At(Path{"t", "big", "m"}), edit.Tree()).Elements() {
		must(t, edit.Set(Path{"t", "big", "m", key.Str(), "to"}, LinkValue(Path{"target"})))
	}
	return edit
}

const (
	newestTwenty = `{"_":1,"order":{"desc":"n"},"limit":20}`
	followsALink = `{"_":{"to":{"name":1}},"where":{"x":-999}}`
)

func TestPageFromAnIndexHoldsOnlyItself(t *testing.T) {
	big := Path{"t", "big", "m"}
	tr := plannedRecords(t, 2000).Tree()
	indexes := plannedIndexes(t, tr, Internals.ChildrenOf(big))
	w := newWatched(query(t, newestTwenty).At(big), tr, func(Query) []Index { return indexes })
	structure, _ := Internals.MemoryOfResult(w.result)
	held, bound := structure+w.orders[0].Memory(), Internals.ResultMemory(w.result.query, tr)
	if held > bound || bound > 16<<10 {
		t.Errorf("the page holds %d bytes, and its bound is %d", held, bound)
	}
}

func TestWriteOutsideTheFilterLooksUpNoIndex(t *testing.T) {
	big, edit := Path{"t", "big", "m"}, plannedRecords(t, 200)
	now := edit.Tree()
	indexes, lookUps := plannedIndexes(t, now, Internals.ChildrenOf(big)), 0
	q := query(t, `{"_":"$key","where":{"n":{"<":50}},"order":{"desc":"n"},"limit":2}`).At(big)
	w := newWatched(q, now, func(Query) []Index { lookUps++; return indexes })
	write := func(n int64, want string) {
		t.Helper()
		old := now
		must(t, edit.Set(big.Child("new").Child("n"), IntValue(n)))
		now, lookUps = edit.Tree(), 0
		w.advance(old, now)
		got, _ := w.result.Value()
		if got.String() != want {
			t.Errorf("got %v, want %s", got, want)
		}
	}
	write(500, `["k49","k48"]`)
	if lookUps > 0 || !w.orders[0].isDeferred() {
		t.Errorf("%d lookups; deferred: %t", lookUps, w.orders[0].isDeferred())
	}
	indexes = nil
	write(501, `["k49","k48"]`)
	write(49, `["k49","new"]`)
	if w.orders[0].isDeferred() {
		t.Error("the order is still empty without its index")
	}
}

// After a failover, all watches of one page resume from about the same revision.
func TestPagesOfATreeFarFromTheIndexShareOneSort(t *testing.T) {
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // a collection ends the sharing
	big, edit := Path{"t", "big", "m"}, plannedRecords(t, 1000)
	past := edit.Tree()
	must(t, edit.Set(big.Child("k0").Child("n"), IntValue(5000)))
	trees := []*Tree{past, edit.Tree()}
	for i := range 200 {
		must(t, edit.Set(big.Child(fmt.Sprint("new", i)).Child("n"), IntValue(int64(2000+i))))
	}
	now := edit.Tree()
	indexes := plannedIndexes(t, now, Internals.ChildrenOf(big))
	q := newWatched(query(t, newestTwenty).At(big), now, func(Query) []Index { return indexes }).result.query
	allocations := testing.AllocsPerRun(1, func() {
		for _, tr := range trees {
			q.Result(tr)
		}
	})
	if allocations > 500 {
		t.Errorf("%v allocations", allocations)
	}
	for _, tr := range trees {
		got, _ := q.Result(tr).Value()
		want := scanned(t, q, tr)
		if !got.Equal(want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}
}

func TestResultThatFollowsALinkUsesTheIndex(t *testing.T) {
	big, edit := Path{"t", "big", "m"}, linkedRecords(t, 1000)
	tr := edit.Tree()
	indexes := plannedIndexes(t, tr, Internals.ChildrenOf(big))
	q := Internals.WithIndexes(query(t, followsALink).At(big), func(Query) []Index { return indexes })
	r := newFullResult(q, tr.root, 20)
	if r.err != nil || r.value.String() != `[{"to":{"name":"a"}}]` {
		t.Errorf("got %v, %v", r.value, r.err)
	}
}

// BenchmarkWatchPlan starts and updates results among 100,000 records, without and with indexes.
func BenchmarkWatchPlan(b *testing.B) {
	big := Path{"t", "big", "m"}
	for _, test := range []struct {
		name, shape string
		records     func(testing.TB, int) *Edit
		written     Path
	}{
		{"newest", newestTwenty, plannedRecords, big.Child("new").Child("n")},
		{"link", followsALink, linkedRecords, Path{"target", "name"}},
	} {
		edit, q := test.records(b, 100_000), query(b, test.shape).At(big)
		trees := [2]*Tree{edit.Tree()}
		must(b, edit.Set(test.written, IntValue(1<<30)))
		trees[1] = edit.Tree()
		for i, indexes := range [][]Index{nil, plannedIndexes(b, trees[0], Internals.ChildrenOf(big))} {
			lookUp, name := func(Query) []Index { return indexes }, [...]string{"/scan", "/indexed"}[i]
			b.Run(test.name+"/first"+name, func(b *testing.B) {
				for b.Loop() {
					newWatched(q, trees[0], lookUp)
				}
			})
			b.Run(test.name+"/change"+name, func(b *testing.B) {
				w := newWatched(q, trees[0], lookUp)
				for i := 0; b.Loop(); i++ {
					w.advance(trees[i%2], trees[1-i%2])
				}
			})
		}
	}
}
