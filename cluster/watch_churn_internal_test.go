package cluster

import (
	"context"
	"fmt"
	"sync"
	"testing"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/appliedtest"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/tree"
)

// watchFixture connects a state machine directly to a node that has only a watch registry, without Raft.
type watchFixture struct {
	*appliedtest.Log
	tb       testing.TB
	node     *Node
	registry *watch.Registry
}

func newWatchFixture(tb testing.TB) *watchFixture {
	h := &watchFixture{Log: appliedtest.NewLog(tb), tb: tb}
	h.registry = watch.NewRegistry(h.Applied, nil)
	h.node = &Node{applied: h.Applied, watches: h.registry, load: load.NewMeter("a"), tasks: lifecycle.NewGroup(hclog.NewNullLogger(), nil)}
	h.node.history = history.NewReader(history.ReaderOptions{Applied: h.Applied, Peers: &peer.Client{Tasks: h.node.tasks}, Others: func() []string { return nil }})
	if err := h.Applied.AwaitIndex(tb.Context(), 0); err != nil { // marks the state as caught up
		tb.Fatal(err)
	}
	return h
}

// TestWatchChurnDuringWrites checks that watches, indexes and views leak nothing, and
// that their first result includes everything applied before they started.
func TestWatchChurnDuringWrites(t *testing.T) {
	const watches, watchers = 10_000, 8
	h := newWatchFixture(t)
	ctx, cancel := context.WithCancel(t.Context())
	var writer, all sync.WaitGroup
	writer.Go(func() {
		for i := int64(0); ctx.Err() == nil; i++ {
			h.Set(tree.Path{"items", fmt.Sprint("item-", i%64), "n"}, i)
		}
	})
	all.Go(func() {
		for range watches / watchers {
			h.registry.Advance()
		}
	})
	for w := range watchers {
		all.Go(func() {
			for i := range watches / watchers {
				h.beginAndEnd(t, w+i)
			}
		})
	}
	all.Wait()
	cancel()
	writer.Wait()
	matched, holdsTree := h.registry.Retained()
	_, indexes := h.registry.IndexedAt(tree.Path{"items"})
	if h.registry.Advance() || len(indexes)+matched > 0 || holdsTree {
		t.Errorf("%d queries and %d indexes are left", matched, len(indexes))
	}
}

// beginAndEnd starts a watch, a view or an index, reads it once and stops it.
func (h *watchFixture) beginAndEnd(t *testing.T, i int) {
	at := tree.Path{"items", fmt.Sprint("item-", i%64)}
	before := h.Applied.State().Tree.Revision()
	switch i % 4 {
	case 0:
		remove, err := h.node.AddIndex(tree.Path{"items"}, "n")
		if err != nil {
			t.Error(err)
			return
		}
		defer remove()
		if got, _ := h.node.Eval(tree.Subtree(tree.Path{"items"})); got.Len() > 64 {
			t.Errorf("%d items", got.Len())
		}
	case 1:
		view := NewView(h.node, tree.Subtree(at), func(_ uint64, e Event) uint64 { return e.Revision })
		defer view.Close()
		if _, revision := view.Get(); revision < before {
			t.Errorf("a view begins with revision %d after %d", revision, before)
		}
	default:
		defer func() { _ = recover() }() // the consumer's panic must stop its watch
		w := &watchLoop{node: h.node, metered: new(load.Watch), query: tree.Subtree(at), options: watchOptions{every: i%2 == 0}}
		w.yield = func(e Event, _ error) bool {
			if e.Revision < before {
				t.Errorf("a watch begins with revision %d after %d", e.Revision, before)
			}
			if i%3 == 0 {
				panic("the reader")
			}
			return false
		}
		_ = w.run(t.Context())
	}
}
