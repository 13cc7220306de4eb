package watch

import (
	"fmt"
	"runtime"
	"testing"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The consumer sees only that the entry is gone, and needs the deletion to learn why.
func TestRoutedWatchKeepsTheDeletionOfAnEntryThatLeftUnnoticed(t *testing.T) {
	for _, between := range []string{"nothing", "a pass", "an event"} {
		h, sessions, owner := newFixture(t), tree.Path{"sessions"}, tree.Path{"owner"}
		h.keepWhile(owner, sessions, 0, 20)
		s, want := h.crowd(20, `sessions[n = %d]`, Options{})[19], 1
		h.value(s)
		h.Set(tree.Path{"sessions", "s19", "n"}, 100)
		h.Set(tree.Path{"sessions", "s19", "n"}, 101)
		switch between {
		case "a pass":
			h.registry.Advance()
		case "an event":
			h.value(s)
			want = 0
		}
		h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
		if _, _, update, _ := h.registry.Take(s); len(update.Causes.Expelled) != want {
			t.Errorf("with %s in between: the deletions are %v, want %d", between, update.Causes.Expelled, want)
		}
	}
}

// allocationsOfPass advances the registry, and returns how many objects that has allocated.
func (h *fixture) allocationsOfPass() uint64 {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	h.registry.Advance()
	runtime.ReadMemStats(&after)
	return after.Mallocs - before.Mallocs
}

func TestRoutesShareNoDeletionsWhenTheCollectionGoesWithItsLastEntry(t *testing.T) {
	const n = 200
	h, sessions, owner := newFixture(t), tree.Path{"sessions"}, tree.Path{"owner"}
	h.keepWhile(owner, sessions, 0, n)
	last := tree.Path{"last"} // makes the collection outlive its entries
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: last}, protocol.Operation{Kind: protocol.OpKeepWhile, Path: last, Keeper: owner},
		protocol.Operation{Kind: protocol.OpKeepWhile, Path: sessions, Keeper: last})
	q := h.crowd(n, `sessions[n = %d]`, Options{})[n-1].query
	before := h.Applied.Tree()
	h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
	q.route.router.examine(routedChange{Change: &h.Machine.State().Changes[0], before: before, after: h.Applied.Tree()}, nil)
	given := make(map[string]bool)
	for _, one := range q.removals {
		given[one.gone.Path.String()] = true
	}
	if len(given) != 2 || !given["sessions"] || !given[fmt.Sprint("sessions.s", n-1)] {
		t.Errorf("a query must examine %d deletions, want those of its entry and of the collection", len(given))
	}
}

func TestQueriesOfOneRouteShareTheLookupsOfADeletion(t *testing.T) {
	const queries, deletions = 100, 200
	h, sessions, owner := newFixture(t), tree.Path{"sessions"}, tree.Path{"owner"}
	h.keepWhile(owner, sessions, 0, deletions)
	for i := range deletions {
		h.Set(tree.Path{"sessions", fmt.Sprint("s", i), "team"}, -1)
	}
	h.crowd(16, `sessions[team = %d]`, Options{})
	h.crowd(queries, `sessions[team = -1 and n > %d] $count`, Options{})
	h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
	if n := h.allocationsOfPass(); n > 2*queries*deletions {
		t.Errorf("%d allocations for %d queries and %d deletions", n, queries, deletions)
	}
}
