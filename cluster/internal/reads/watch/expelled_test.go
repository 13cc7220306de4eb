package watch

import (
	"fmt"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A node that catches up creates and deletes items within one pass, so that no result ever lists them.
func TestDeletionsWithinOnePassAreFilteredByTheTreeOfTheirTime(t *testing.T) {
	for _, oneEntry := range []bool{false, true} {
		h, owner := newFixture(t), tree.Path{"owner"}
		h.Set(tree.Path{"sessions", "first", "n"}, -1)
		filtered, page := h.subscribe(h.query(`sessions[n = 7]`), Options{}), h.subscribe(h.query(`sessions[order n limit 1]`), Options{})
		var commands [][]byte
		apply := func(operations ...protocol.Operation) {
			if oneEntry {
				commands = append(commands, h.Command(operations...))
			} else {
				h.Operate(operations...)
			}
		}
		for i := range int64(100) {
			at := tree.Path{"sessions", fmt.Sprint("s", i%10)}
			apply(protocol.Operation{Kind: protocol.OpSet, Path: owner},
				protocol.Operation{Kind: protocol.OpSet, Path: at.Child("n"), Value: tree.IntValue(i)},
				protocol.Operation{Kind: protocol.OpKeepWhile, Path: at, Keeper: owner})
			apply(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
		}
		if oneEntry {
			h.Entry(commands...)
		}
		_, _, update, _ := h.registry.Take(filtered)
		if gone := update.Causes.Expelled; len(gone) != 1 || gone[0].Path.String() != "sessions.s7" || gone[0].Revision != 17 {
			t.Errorf("in one entry %v: the filter keeps %v", oneEntry, gone)
		}
		if _, _, update, _ := h.registry.Take(page); len(update.Causes.Expelled) > 0 {
			t.Errorf("in one entry %v: the page keeps %v", oneEntry, update.Causes.Expelled)
		}
	}
}

// The registry's mutex is held while it asks each query about each deletion.
func TestQueriesShareTheLookupsOfADeletion(t *testing.T) {
	const queries, deletions = 50, 100
	h := newFixture(t)
	var gone []fsm.Expelled
	for i := range deletions {
		at := tree.Path{"sessions", fmt.Sprint("s", i)}
		h.Set(at.Child("n"), -1)
		gone = append(gone, fsm.Expelled{Path: at})
	}
	before := h.registry.states.Tree()
	var idle []*watchedQuery
	for i := range queries {
		query := h.query(`sessions[n = %d]`, i)
		result := query.Result(before)
		idle = append(idle, &watchedQuery{path: query.Path(), transition: transition{before: result, next: result}})
	}
	allocations := testing.AllocsPerRun(1, func() {
		for _, item := range gone {
			addExpelled(idle, item, &passTrees{tree: before, after: tree.New()})
		}
	})
	if allocations > queries*deletions/2 {
		t.Errorf("%v allocations for %d queries and %d deletions", allocations, queries, deletions)
	}
}

// Nobody takes the updates of an index.
func TestAnIndexKeepsNoDeletions(t *testing.T) {
	for _, watched := range []bool{false, true} {
		h, sessions, owner := newFixture(t), tree.Path{"sessions"}, tree.Path{"owner"}
		h.keepWhile(owner, sessions, 0, 3)
		query, _ := tree.IndexQuery(sessions, "n")
		h.registry.AddIndex(query)
		var watch *Subscriber
		if watched {
			watch = h.subscribe(query, Options{})
		}
		h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
		h.registry.Advance()
		if kept := h.registry.indexes.mu.indexes[0].pending.Causes.Expelled; len(kept) > 0 {
			t.Errorf("watched %v: the index keeps %v", watched, kept)
		}
		if watched && len(watch.pending.Causes.Expelled) != 3 {
			t.Errorf("a watch of the index's query keeps %v", watch.pending.Causes.Expelled)
		}
	}
}

// The result does not see the deletion, but one consumer still has the item in its own.
func TestADeletionOutsideTheResultReachesALaggingSubscriber(t *testing.T) {
	h, sessions, owner := newFixture(t), tree.Path{"sessions"}, tree.Path{"owner"}
	h.keepWhile(owner, sessions, 0, 3)
	query := h.query(`sessions[n = 1]`)
	lagging, current := h.subscribe(query, Options{}), h.subscribe(query, Options{})
	_, _, _, _ = h.registry.Take(lagging)
	h.Set(sessions.Child("s1", "n"), 7)
	_, _, _, _ = h.registry.Take(current)
	h.Operate(protocol.Operation{Kind: protocol.OpDelete, Path: owner})
	if _, _, update, _ := h.registry.Take(current); len(update.Causes.Expelled) > 0 {
		t.Errorf("the current subscriber keeps %v", update.Causes.Expelled)
	}
	_, _, update, _ := h.registry.Take(lagging)
	if gone := update.Causes.Expelled; len(gone) != 1 || gone[0].Path.String() != "sessions.s1" {
		t.Errorf("the lagging subscriber keeps %v", gone)
	}
}

// BenchmarkExpiries measures the pass in which the registry learns of 1,000 automatic deletions.
func BenchmarkExpiries(b *testing.B) {
	const deletions = 1000
	sessions := tree.Path{"sessions"}
	for name, watch := range map[string]func(*fixture){
		"200 filters": func(h *fixture) {
			for i := range 200 {
				h.subscribe(h.query(`sessions[n = %d]`, -1-i), Options{})
			}
		},
		"index": func(h *fixture) {
			query, _ := tree.IndexQuery(sessions, "n")
			h.registry.AddIndex(query)
		},
	} {
		for _, changes := range []int{1, 20} {
			b.Run(fmt.Sprintf("%s/changes=%d", name, changes), func(b *testing.B) {
				h := newFixture(b)
				h.Set(sessions.Child("first", "n"), 0)
				watch(h)
				for b.Loop() {
					b.StopTimer()
					var removals [][]byte
					for i := range changes {
						h.keepWhile(tree.Path{"owners", fmt.Sprint(i)}, sessions, i*deletions/changes, deletions/changes)
					}
					for i := range changes {
						removals = append(removals, h.Command(protocol.Operation{Kind: protocol.OpDelete, Path: tree.Path{"owners", fmt.Sprint(i)}}))
					}
					for _, q := range h.registry.mu.queries {
						for s := range q.subscribers {
							_, _, _, _ = h.registry.Take(s) // no watch has ended
						}
					}
					h.Entry(removals...)
					b.StartTimer()
					h.registry.Advance()
				}
			})
		}
	}
}

// keepWhile creates owner, and n children of parent that are deleted with it. Each has its number, from first on, as the field n.
func (h *fixture) keepWhile(owner, parent tree.Path, first, n int) {
	operations := []protocol.Operation{{Kind: protocol.OpSet, Path: owner}}
	for i := first; i < first+n; i++ {
		at := parent.Child(fmt.Sprint("s", i))
		operations = append(operations, protocol.Operation{Kind: protocol.OpSet, Path: at.Child("n"), Value: tree.IntValue(int64(i))},
			protocol.Operation{Kind: protocol.OpKeepWhile, Path: at, Keeper: owner})
	}
	h.Operate(operations...)
}
