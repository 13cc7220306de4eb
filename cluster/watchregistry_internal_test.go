package cluster

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// watchFixture connects a state machine directly to a node that has only a hub, without Raft.
type watchFixture struct {
	tb       testing.TB
	machine  *fsm.Machine
	node     *Node
	progress *appliedState
	hub      *watchRegistry
	index    uint64
	session  uint64
	sequence uint64 // of the last command
}

func newWatchFixture(tb testing.TB) *watchFixture {
	node := new(Node)
	h := &watchFixture{tb: tb, node: node, progress: &node.applied, hub: newWatchRegistry(&node.applied)}
	node.watches = h.hub
	h.machine = fsm.New(h.progress.publish)
	h.progress.publish(h.machine.State())
	h.session = h.entry(fsm.AppendCommand(nil, fsm.KindOpenSession, fsm.Header{}, nil)).Detail
	return h
}

// entry applies an entry with the given commands, and returns the result of the first.
func (h *watchFixture) entry(commands ...[]byte) fsm.Answer {
	h.tb.Helper()
	h.index++
	data := fsm.EncodeEntry(commands)
	responses := h.machine.ApplyBatch([]*raft.Log{{Index: h.index, Term: 1, Type: raft.LogCommand, Data: data}})
	answers := responses[0].(fsm.Applied).Answers
	for _, answer := range answers {
		if answer.Code != fsm.CodeOK {
			h.tb.Fatal(answer)
		}
	}
	return answers[0]
}

// set applies an entry with one write.
func (h *watchFixture) set(at tree.Path, value int64) {
	h.tb.Helper()
	h.operate(fsm.Operation{Kind: fsm.OpSet, Path: at, Value: tree.IntValue(value)})
}

// operate applies an entry with one command of these operations.
func (h *watchFixture) operate(operations ...fsm.Operation) {
	h.tb.Helper()
	h.entry(h.command(operations...))
}

// command encodes the operations as the session's next command.
func (h *watchFixture) command(operations ...fsm.Operation) []byte {
	h.tb.Helper()
	body, err := fsm.EncodeBody(fsm.Transaction{Operations: operations})
	if err != nil {
		h.tb.Fatal(err)
	}
	h.sequence++
	header := fsm.Header{Session: h.session, Sequence: h.sequence, Floor: h.sequence}
	return fsm.AppendCommand(nil, fsm.KindApply, header, body)
}

// watchEach starts n watches, each on its own path.
func (h *watchFixture) watchEach(n int) []*subscriber {
	readers := make([]*subscriber, n)
	for i := range readers {
		readers[i] = h.hub.subscribe(tree.Subtree(tree.Path{"items", fmt.Sprint("item-", i)}), false)
	}
	return readers
}

// A stopped watch leaks nothing.
func TestStoppedWatchesLeakNothing(t *testing.T) {
	h := newWatchFixture(t)
	h.set(tree.Path{"items", "item-1", "a"}, 1)
	readers := h.watchEach(10)
	readers = append(readers, h.hub.subscribe(tree.Subtree(tree.Path{"items", "item-1"}), true))
	h.set(tree.Path{"items", "item-1", "a"}, 2)
	if !h.hub.advance() {
		t.Fatal("nothing is watched")
	}
	for _, r := range readers {
		h.hub.unsubscribe(r)
	}
	concerned := h.concerned()
	if h.hub.advance() || len(h.hub.mu.topics) > 0 || concerned > 0 || h.hub.mu.tree != nil {
		t.Errorf("%d queries are left, and %d in the matcher", len(h.hub.mu.topics), concerned)
	}
}

// concerned returns how many queries the last write may affect.
func (h *watchFixture) concerned() (n int) {
	h.hub.mu.matcher.Concerned(h.machine.State().Changes[0].Writes[0], func(*watchedQuery) { n++ })
	return n
}

// BenchmarkWriteBesideWatches applies a write that affects none of n watches.
func BenchmarkWriteBesideWatches(b *testing.B) {
	for n := 1; n <= 100_000; n *= 10 {
		b.Run(fmt.Sprintf("watches=%d", n), func(b *testing.B) {
			h := newWatchFixture(b)
			h.watchEach(n)
			for i := int64(0); b.Loop(); i++ {
				h.set(tree.Path{"items", "beside"}, i)
				h.hub.advance()
			}
		})
	}
}

// BenchmarkJoinAndLeave starts and stops one watch while n others are active.
func BenchmarkJoinAndLeave(b *testing.B) {
	for n := 1; n <= 100_000; n *= 10 {
		b.Run(fmt.Sprintf("watches=%d", n), func(b *testing.B) {
			h := newWatchFixture(b)
			h.watchEach(n)
			query := tree.Subtree(tree.Path{"items", "another"})
			for b.Loop() {
				h.hub.unsubscribe(h.hub.subscribe(query, false))
			}
		})
	}
}

// BenchmarkWake measures the time from applying a write until all watches have its result.
func BenchmarkWake(b *testing.B) {
	for _, form := range []struct {
		name string
		path func(i int) tree.Path
	}{
		{"one query", func(int) tree.Path { return tree.Path{"items"} }},
		{"two queries", func(i int) tree.Path { return tree.Path{"items"}[:i%2] }},
	} {
		for n := 1; n <= 10_000; n *= 10 {
			b.Run(fmt.Sprintf("%s/watches=%d", form.name, n), func(b *testing.B) {
				h := newWatchFixture(b)
				var trace sync.WaitGroup
				for i := range n {
					r := h.hub.subscribe(tree.Subtree(form.path(i)), false)
					go func() {
						for range r.wake {
							result, _, _ := h.hub.take(r)
							result.Load().Value()
							trace.Done()
						}
					}()
					defer close(r.wake)
				}
				for i := int64(1); b.Loop(); i++ {
					trace.Add(n)
					h.set(tree.Path{"items", "one"}, i)
					h.hub.advance()
					trace.Wait()
				}
			})
		}
	}
}

// BenchmarkIdleWatch reports the memory of an idle watch, excluding its consumer's goroutine.
func BenchmarkIdleWatch(b *testing.B) {
	const watches = 100_000
	for _, form := range []struct {
		name string
		path func(i int) tree.Path
	}{
		{"one query", func(int) tree.Path { return tree.Path{"items"} }},
		{"other queries", func(i int) tree.Path { return tree.Path{"items", fmt.Sprint("item-", i)} }},
	} {
		b.Run(form.name, func(b *testing.B) {
			for b.Loop() {
				h := newWatchFixture(b)
				before := heap()
				readers := make([]*subscriber, watches)
				for i := range readers {
					readers[i] = h.hub.subscribe(tree.Subtree(form.path(i)), false)
				}
				b.ReportMetric(float64(heap()-before)/watches, "bytes/watch")
				runtime.KeepAlive(readers)
			}
		})
	}
}

func heap() int64 {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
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
			h.set(tree.Path{"items", fmt.Sprint("item-", i%64), "n"}, i)
		}
	})
	all.Go(func() {
		for range watches / watchers {
			h.hub.advance()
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
	if h.hub.advance() || len(h.hub.mu.topics)+len(h.hub.mu.indexes) > 0 || h.hub.mu.tree != nil || h.concerned() > 0 {
		t.Errorf("%d queries and %d indexes are left", len(h.hub.mu.topics), len(h.hub.mu.indexes))
	}
}

// beginAndEnd starts a watch, a view or an index, reads it once and stops it.
func (h *watchFixture) beginAndEnd(t *testing.T, i int) {
	at := tree.Path{"items", fmt.Sprint("item-", i%64)}
	before := h.progress.now().Tree.Revision()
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
		w := &watch{node: h.node, query: tree.Subtree(at), options: watchOptions{every: i%2 == 0}}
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
