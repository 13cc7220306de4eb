package callers

import (
	"context"
	"fmt"
	"io"
	"iter"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// increment adds 1 to f.path through a node, and returns the sum and its revision.
func (f *fixture) increment(ctx context.Context, node *cluster.Node) (sum int, revision uint64) {
	result := scenarios.Must(node.Apply(ctx, cluster.Add(f.path, 1)))
	return int(result.Value(0).Int()), result.Revision
}

func TestConcurrentReadsAreLinearizable(t *testing.T) {
	calls := map[string]func(f *fixture) int{
		"Node.Read": func(f *fixture) int { return intAt(scenarios.Must(f.node.Read(f.ctx)), f.path) },
		"Ref.Read":  func(f *fixture) int { return scenarios.Must(f.ref().Read(f.ctx)).Value },
		"Map.Read":  func(f *fixture) int { return scenarios.Must(f.items().Read(f.ctx, "x")).Value },
		"Counter.Get": func(f *fixture) int {
			return int(scenarios.Must(scenarios.Must(recipe.NewCounter(f.node, f.path)).Get(f.ctx)))
		},
		"Node.Transact": func(f *fixture) int {
			var n int
			f.ok(f.transact(func(tx *cluster.Tx) (err error) {
				n, _, err = f.ref().GetIn(tx)
				return err
			}))
			return n
		},
	}
	forEach(t, calls, func(f *fixture, read func(*fixture) int) {
		repeatedly(func(caller int) {
			sum, _ := f.increment(f.ctx, f.other)
			if got := read(f); got < sum {
				f.errorf("read %d after %d was acknowledged", got, sum)
			}
			time.Sleep(time.Duration(caller) * latency) // later reads start while others are in flight
		})
	})
}

func TestLocalReadsIncludeEachCallersWrite(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		setting := f.setting()
		view := cluster.NewView(f.node, tree.Subtree(f.path), func(_ int, e cluster.Event) int { return int(e.Value.Int()) })
		defer view.Close()
		repeatedly(func(int) {
			sum, _ := f.increment(f.ctx, f.node)
			viewed, _ := view.Get()
			evaluated, _ := f.node.Eval(tree.Subtree(f.path))
			for call, got := range map[string]int{
				"Node.Tree":       intAt(f.node.Tree(), f.path),
				"Node.ReadLocal":  intAt(scenarios.Must(f.node.ReadLocal()), f.path),
				"Node.ReadWithin": intAt(scenarios.Must(f.node.ReadWithin(f.ctx, time.Minute)), f.path),
				"Node.Backup":     intAt(scenarios.Must(f.node.Backup(f.ctx, io.Discard)).Tree, f.path),
				"Node.Eval":       int(evaluated.Int()),
				"Ref.Get":         scenarios.Must(f.ref().Get()).Value,
				"Map.Get":         scenarios.Must(f.items().Get("x")).Value,
				"Map.Find":        scenarios.Must(f.items().Find(cluster.Search{})).Entries[0].Value,
				"Setting.Get":     scenarios.Must(setting.Get()),
				"View.Get":        viewed,
			} {
				if got < sum {
					f.errorf("%s returned %d after the write of %d", call, got, sum)
				}
			}
		})
	})
}

func TestConcurrentWritesKeepTheirRevisionsAndAuthors(t *testing.T) {
	onEachRole(t, func(f *fixture) {
		repeatedly(func(caller int) {
			name := fmt.Sprint("caller", caller)
			ctx := cluster.WithAuthor(f.ctx, name)
			check := func(sum int, revision uint64) {
				for _, node := range []*cluster.Node{f.node, f.other} {
					f.ok(errOf(node.ReadAt(ctx, revision)))
					f.equal("value at the write's revision", intAt(scenarios.Must(node.TreeAt(ctx, revision)), f.path), sum)
					if _, author, err := node.Origin(ctx, revision); f.ok(err) && author != name {
						f.errorf("the write of %s has the author %q", name, author)
					}
				}
			}
			sum, revision := f.increment(ctx, f.node)
			check(sum, revision)
			revision = scenarios.Must(f.ref().Update(ctx, func(n int) (int, error) { sum = n + 1; return sum, nil }))
			check(sum, revision)
		})
	})
}

// firstValues returns the values of the first n changes of a watch, and the revision of the last of them.
func firstValues[E any](f *fixture, n int, watch iter.Seq2[E, error], decode func(E) (int, cluster.Event)) (values []int, revision uint64) {
	for event, err := range watch {
		if !f.ok(err) {
			break
		}
		value, e := decode(event)
		if e.Synced && len(e.Changes()) == 0 {
			continue // marks the end of the replay
		}
		revision = e.Revision
		if values = append(values, value); len(values) == n {
			break
		}
	}
	return values, revision
}

// The callers watch one query, and each resumes its watch at another point.
func TestConcurrentWatchesHaveNoGaps(t *testing.T) {
	ofNode := func(e cluster.Event) (int, cluster.Event) { return int(e.Value.Int()), e }
	ofRef := func(e cluster.RefEvent[int]) (int, cluster.Event) { return e.Value, e.Event }
	ofMap := func(e cluster.MapEvent[int]) (int, cluster.Event) {
		if len(e.Changes) == 0 {
			return 0, e.Event
		}
		return e.Changes[0].New, e.Event
	}
	calls := map[string]func(f *fixture, n int, options ...cluster.WatchOption) ([]int, uint64){
		"Node.Watch": func(f *fixture, n int, options ...cluster.WatchOption) ([]int, uint64) {
			return firstValues(f, n, f.node.Watch(f.ctx, tree.Subtree(f.path), options...), ofNode)
		},
		"Ref.Watch": func(f *fixture, n int, options ...cluster.WatchOption) ([]int, uint64) {
			return firstValues(f, n, f.ref().Watch(f.ctx, options...), ofRef)
		},
		"Setting.Watch": func(f *fixture, n int, options ...cluster.WatchOption) ([]int, uint64) {
			return firstValues(f, n, f.setting().Watch(f.ctx, options...), ofRef)
		},
		"Map.Watch": func(f *fixture, n int, options ...cluster.WatchOption) ([]int, uint64) {
			return firstValues(f, n, f.items().Watch(f.ctx, options...), ofMap)
		},
	}
	forEach(t, calls, func(f *fixture, watch func(*fixture, int, ...cluster.WatchOption) ([]int, uint64)) {
		start := scenarios.Must(f.ref().Put(f.ctx, 0))
		var writers sync.WaitGroup
		defer writers.Wait()
		writers.Go(func() { repeatedly(func(int) { f.increment(f.ctx, f.node) }) })
		together(func(caller int) {
			first, revision := watch(f, 2*caller+1, cluster.EveryChange(), cluster.Since(start))
			rest, _ := watch(f, callers*rounds-len(first), cluster.EveryChange(), cluster.Since(revision))
			for i, value := range append(first, rest...) {
				f.equal("watched value", value, i+1)
			}
		})
	})
}
