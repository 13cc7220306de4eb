package watch

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func (h *fixture) index(p tree.Path, field string) (remove func()) {
	query, err := tree.IndexQuery(p, field)
	if err != nil {
		h.tb.Fatal(err)
	}
	return h.registry.AddIndex(query)
}

// indexTenants adds an index for each of n other maps.
func (h *fixture) indexTenants(n int) {
	for i := range n {
		h.index(tree.Path{"tenants", fmt.Sprint(i), "orders"}, "n")
	}
}

func TestSearchGetsOnlyTheIndexesOfItsItems(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 10)
	h.Set(tree.Path{"tenants", "1", "orders", "a", "n"}, 1)
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"alias"}, Value: tree.LinkValue(tree.Path{"users"})})
	h.indexTenants(5)
	h.index(tree.Path{"users"}, "score")
	h.index(tree.Path{"users"}, "score")
	for text, want := range map[string]int{
		`users[score = 1]`: 1, `alias[score = 1]`: 1, `users`: 0, `tenants[name = 1]`: 0, `tenants.1.orders[n = 1]`: 1, `tenants[] {orders[n = 1]}`: 5,
	} {
		got := len(h.registry.IndexesFor(h.query("%s", text)))
		if got != want {
			t.Errorf("%s gets %d indexes, want %d", text, got, want)
		}
	}
}

func TestPagesAreReadFromAnIndexWhileThereIsOne(t *testing.T) {
	h := newFixture(t)
	h.addUsers(0, 2000)
	remove := h.index(tree.Path{"users"}, "score")
	indexed := h.used()
	pages := h.crowd(3, `users[order -score offset %d limit 2] $key`, Options{})
	check := func(want string, least, most int64) {
		t.Helper()
		h.registry.Advance()
		got, used := h.value(pages[1]), h.used()-indexed
		if got != want || used < least || used > most {
			t.Errorf("got %s with %d bytes, want %s with %d to %d", got, used, want, least, most)
		}
	}
	check(`["u1998","u1997"]`, 0, 32<<10)
	h.Set(user(5, "score"), 5000)
	check(`["u1999","u1998"]`, 0, 32<<10)
	remove()
	h.Set(user(6, "score"), 6000)
	check(`["u5","u1999"]`, -indexed/2, indexed/2) // one sorted list has replaced the index
}

// searchPast searches t, and returns how many bytes of past indexes the account has afterwards.
func (h *fixture) searchPast(t *tree.Tree) (bytes int64) {
	query := h.query(`users[score = 7] $key`)
	got, _ := query.EvalIndexed(t, h.registry.IndexesFor(query)...)
	want, _ := query.Eval(t)
	if !got.Equal(want) {
		h.tb.Errorf("got %v, want %v", got, want)
	}
	return h.pastBytes()
}

func (h *fixture) pastBytes() int64 {
	pinned, _ := h.account.Pinned()
	return h.used() - pinned
}

// rescore changes the users with numbers in [from, to).
func (h *fixture) rescore(from, to int) {
	users := make(map[string]tree.Value)
	for i := from; i < to; i++ {
		users[fmt.Sprint("u", i)] = tree.ObjectValue(map[string]tree.Value{"score": tree.IntValue(int64(-i))})
	}
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"users"}, Value: tree.ObjectValue(users)})
}

func TestIndexesOfPastTreesAreCountedAndFreed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		h := newFixture(t)
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		go h.registry.Run(ctx)
		h.addUsers(0, 2000)
		h.index(tree.Path{"users"}, "score")
		past := h.Applied.Tree()
		h.rescore(0, 100)
		first := h.searchPast(past)
		if first == 0 || h.searchPast(past) != first {
			t.Fatalf("the first search leaves %d bytes, and the second %d", first, h.pastBytes())
		}
		h.rescore(100, 300)
		synctest.Sleep(pastIndexReview)
		if h.pastBytes() <= first {
			t.Errorf("%d bytes after further writes, and %d before", h.pastBytes(), first)
		}
		synctest.Sleep(pastIndexIdle)
		if h.pastBytes() != 0 {
			t.Errorf("%d bytes are left", h.pastBytes())
		}
	})
}

func TestIndexesOfPastTreesAreFewAndYieldToWatches(t *testing.T) {
	h := newFixtureWithin(t, 16<<20)
	h.addUsers(0, 2000)
	h.index(tree.Path{"users"}, "score")
	past := h.Applied.Tree()
	h.rescore(0, 40)
	h.searchPast(past)
	kept := h.registry.past.list()[0]
	for range 2 * maxPastIndexes {
		indexCache{h.registry.past, kept.of, h.registry.indexes.currentIndex(kept.of)}.Keep(kept.Index)
	}
	if len(h.registry.past.list()) != maxPastIndexes {
		t.Errorf("%d versions are kept", len(h.registry.past.list()))
	}
	var err error
	for i := 0; err == nil; i++ {
		_, err = h.registry.Subscribe(t.Context(), h.query(`users[name > -%d]`, i+1), Options{})
	}
	if len(h.registry.past.list()) > 0 {
		t.Errorf("past indexes remain, and a watch fails: %v", err)
	}
}

// BenchmarkSearchBesideIndexes finds one of 100,000 users, alone and beside the indexes of 5,000 other maps.
func BenchmarkSearchBesideIndexes(b *testing.B) {
	h := newFixture(b)
	h.addUsers(0, 100_000)
	query := h.query(`users[score = 7]`)
	search := func(b *testing.B) {
		for b.Loop() {
			query.EvalIndexed(h.Applied.Tree(), h.registry.IndexesFor(query)...)
		}
	}
	b.Run("scan", search)
	h.index(tree.Path{"users"}, "score")
	b.Run("indexed/others=0", search)
	h.indexTenants(5000)
	b.Run("indexed/others=5000", search)
}
