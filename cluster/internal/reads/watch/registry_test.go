package watch

import (
	"context"
	"fmt"
	"runtime"
	"sync"
	"testing"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/appliedtest"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// watchEach starts n watches, each on its own path.
func (h *fixture) watchEach(n int) []*Subscriber {
	readers := make([]*Subscriber, n)
	for i := range readers {
		readers[i] = h.subscribe(tree.Subtree(tree.Path{"items", fmt.Sprint("item-", i)}), Options{})
	}
	return readers
}

// A stopped watch leaks nothing.
func TestStoppedWatchesLeakNothing(t *testing.T) {
	h := newFixture(t)
	h.Set(tree.Path{"items", "item-1", "a"}, 1)
	readers := h.watchEach(10)
	readers = append(readers, h.subscribe(tree.Subtree(tree.Path{"items", "item-1"}), Options{Every: true}))
	h.Set(tree.Path{"items", "item-1", "a"}, 2)
	if !h.registry.Advance() {
		t.Fatal("nothing is watched")
	}
	for _, r := range readers {
		h.registry.Unsubscribe(r)
	}
	concerned := h.concerned()
	if h.registry.Advance() || len(h.registry.mu.queries) > 0 || concerned > 0 || h.registry.mu.tree != nil {
		t.Errorf("%d queries are left, and %d in the matcher", len(h.registry.mu.queries), concerned)
	}
}

// concerned returns how many queries the last write may affect.
func (h *fixture) concerned() (n int) {
	h.registry.mu.matcher.Concerned(h.Machine.State().Changes[0].Writes[0], func(*watchedQuery) { n++ })
	return n
}

// BenchmarkWriteBesideWatches applies a write that affects none of n watches.
func BenchmarkWriteBesideWatches(b *testing.B) {
	for n := 1; n <= 100_000; n *= 10 {
		b.Run(fmt.Sprintf("watches=%d", n), func(b *testing.B) {
			h := newFixture(b)
			h.watchEach(n)
			for i := int64(0); b.Loop(); i++ {
				h.Set(tree.Path{"items", "beside"}, i)
				h.registry.Advance()
			}
		})
	}
}

// BenchmarkJoinAndLeave starts and stops one watch while n others are active.
func BenchmarkJoinAndLeave(b *testing.B) {
	for n := 1; n <= 100_000; n *= 10 {
		b.Run(fmt.Sprintf("watches=%d", n), func(b *testing.B) {
			h := newFixture(b)
			h.watchEach(n)
			query := tree.Subtree(tree.Path{"items", "another"})
			for b.Loop() {
				h.registry.Unsubscribe(h.subscribe(query, Options{}))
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
				h := newFixture(b)
				var delivered sync.WaitGroup
				for i := range n {
					r := h.subscribe(tree.Subtree(form.path(i)), Options{})
					go func() {
						for range r.Wake {
							result, _, _, _ := h.registry.Take(r)
							result.Load().Value()
							delivered.Done()
						}
					}()
					defer close(r.Wake)
				}
				for i := int64(1); b.Loop(); i++ {
					delivered.Add(n)
					h.Set(tree.Path{"items", "one"}, i)
					h.registry.Advance()
					delivered.Wait()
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
				h := newFixture(b)
				before := heapBytes()
				readers := make([]*Subscriber, watches)
				for i := range readers {
					readers[i] = h.subscribe(tree.Subtree(form.path(i)), Options{})
				}
				b.ReportMetric(float64(heapBytes()-before)/watches, "bytes/watch")
				runtime.KeepAlive(readers)
			}
		})
	}
}

func heapBytes() int64 {
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its content for one more cycle
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int64(stats.HeapAlloc)
}

// TestHistoryBoundsMemoryOfSmallCommands uses commands that each add one array element, and so
// rewrite the whole array.
func TestHistoryBoundsMemoryOfSmallCommands(t *testing.T) {
	tier.Slow(t)
	const elements, commands = 20_000, 150
	h := newFixture(t)
	many := make([]tree.Value, elements)
	for i := range many {
		many[i] = tree.IntValue(int64(i))
	}
	at := tree.Path{"set"}
	h.Operate(protocol.Operation{Kind: protocol.OpSet, Path: at, Value: tree.ArrayValue(many...)})
	before := heapBytes()
	for i := range commands {
		h.Operate(protocol.Operation{Kind: protocol.OpUnion, Path: at, Value: tree.ArrayValue(tree.IntValue(int64(elements + i)))})
	}
	held := heapBytes() - before
	if remembered := h.Applied.Tree().Revision() - h.Applied.OldestRevision(); held > applied.HistoryBytes*5/4 || remembered < commands/3 {
		t.Errorf("%d changes are remembered in %d MiB, the limit is %d", remembered, held>>20, applied.HistoryBytes>>20)
	}
	runtime.KeepAlive(h)
}

// fixture connects a state machine directly to a registry, without Raft.
type fixture struct {
	*appliedtest.Log
	tb       testing.TB
	account  *account.Account
	registry *Registry
}

func newFixture(tb testing.TB) *fixture { return newFixtureWithin(tb, 1<<30) }

func newFixtureWithin(tb testing.TB, capacity int64) *fixture {
	log := appliedtest.NewLog(tb)
	a := account.New(capacity, log.Applied)
	return &fixture{log, tb, a, NewRegistry(log.Applied, a)}
}

func (h *fixture) subscribe(query tree.Query, options Options) *Subscriber {
	s, err := h.registry.Subscribe(context.Background(), query, options)
	if err != nil {
		h.tb.Fatal(err)
	}
	return s
}
