package reads

import (
	"context"
	"iter"
	"runtime"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// nextChanges returns a function that waits for the next event and counts its changes.
func nextChanges[E any](t *testing.T, events iter.Seq2[E, error], count func(E) int) func() int {
	next, stop := iter.Pull2(events)
	t.Cleanup(stop)
	return func() int {
		event, err, _ := next()
		if err != nil {
			t.Fatal(err)
		}
		return count(event)
	}
}

func TestOnlyChangesCostsInProportionToTheChange(t *testing.T) {
	type subscribe func(context.Context, *testing.T, *cluster.Node, tree.Path) (next func() int)
	watch := func(shape string, options ...cluster.WatchOption) subscribe {
		return func(ctx context.Context, t *testing.T, node *cluster.Node, at tree.Path) func() int {
			events := node.Watch(ctx, scenarios.ParseQuery(t, shape).At(at), append(options, cluster.OnlyChanges())...)
			return nextChanges(t, events, func(e cluster.Event) int { return len(e.Changes()) })
		}
	}
	forms := map[string]subscribe{
		"subtree":      watch(`"$value"`),
		"every change": watch(`"$value"`, cluster.EveryChange()),
		"sorted":       watch(`{"_":1,"order":"","where":{"":{"exists":true}}}`),
		"map": func(ctx context.Context, t *testing.T, node *cluster.Node, at tree.Path) func() int {
			events := cluster.NewMap[int](node, at).Watch(ctx, cluster.OnlyChanges())
			return nextChanges(t, events, func(e cluster.MapEvent[int]) int { return len(e.Changes) })
		},
		"view": func(_ context.Context, t *testing.T, node *cluster.Node, at tree.Path) func() int {
			view := cluster.NewChangeView(node, tree.Subtree(at), func(_ int, e cluster.Event) int { return len(e.Changes()) })
			t.Cleanup(view.Close)
			return func() int {
				changes, _ := view.Get()
				return changes
			}
		},
	}
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		node, ctx, value := v.Nodes[v.Leader()], testcluster.Within(t, time.Hour), 0
		set := func(at tree.Path, value any) {
			if _, err := node.Set(ctx, at, value); err != nil {
				t.Fatal(err)
			}
		}
		for name, size := range map[string]int{"small": 500, "large": tier.Pick(10_000, 100_000)} {
			entries := make(map[string]int, size)
			for i := range size {
				entries[strconv.Itoa(i)] = -i
			}
			set(tree.Path{name}, entries)
		}
		synctest.Wait() // the history records these writes in the background, which must not count as the cost of an event
		// cost returns the median bytes that the node allocates for a write and its event.
		cost := func(form subscribe, at tree.Path) uint64 {
			next := form(ctx, t, node, at)
			next()
			var costs []uint64
			for range 5 {
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				value++
				set(at.Child("77"), value)
				if changes := next(); changes != 1 {
					t.Fatalf("%d changes, want 1", changes)
				}
				runtime.ReadMemStats(&after)
				costs = append(costs, after.TotalAlloc-before.TotalAlloc)
			}
			return slices.Sorted(slices.Values(costs))[len(costs)/2]
		}
		for name, form := range forms {
			small, large := cost(form, tree.Path{"small"}), cost(form, tree.Path{"large"})
			t.Logf("%s: %d and %d bytes per event", name, small, large)
			if large > 2*small {
				t.Errorf("%s: %d bytes per event of the large map, and %d of the small one", name, large, small)
			}
		}
	})
}
