package typed

import (
	"fmt"
	"iter"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/jepsen-like/tier"
	"example.com/gstate/tree"
)

// watchLargeMap fills a map of small arrays. It returns a function that adds an entry, and one that
// returns the next event of a watch.
func watchLargeMap(t *testing.T, node *cluster.Node, entries int, options ...cluster.WatchOption) (put func(), next func() cluster.Event) {
	path, values := tree.Path{"m"}, make(map[string][]int)
	for i := range entries {
		values[fmt.Sprint("k", i)] = []int{i}
	}
	set := func(path tree.Path, value any) {
		if _, err := node.Set(t.Context(), path, value); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
	}
	set(path, values)
	pull, stop := iter.Pull2(cluster.NewMap[[]int](node, path).Watch(t.Context(), options...))
	t.Cleanup(stop)
	put = func() {
		set(path.Child(fmt.Sprint("k", entries)), []int{entries})
		entries++
	}
	return put, func() cluster.Event {
		event, err, _ := pull()
		if err != nil {
			t.Fatal(err)
		}
		return event.Event
	}
}

func TestMapWatchAllocatesInProportionToTheChange(t *testing.T) {
	for _, options := range [][]cluster.WatchOption{nil, {cluster.EveryChange()}} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			const puts = 50
			put, next := watchLargeMap(t, c.Node(c.Leader()), tier.Pick(10_000, 100_000), options...)
			next()
			each := scenarios.AllocatedBy(func() {
				for range puts {
					put()
					next()
				}
			}) / puts
			if t.Logf("a put and its event allocate %d bytes", each); each > 100_000 {
				t.Error("want at most 100,000")
			}
		})
	}
}

func TestValueOfAMapEventCanBeReadLater(t *testing.T) {
	for _, options := range [][]cluster.WatchOption{nil, {cluster.EveryChange()}} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node(c.Leader())
			put, next := watchLargeMap(t, node, 300, options...)
			var got, want []tree.Value
			for range 5 {
				item, _ := node.Tree().Get(tree.Path{"m"})
				got, want = append(got, next().Value), append(want, item.Value())
				put()
			}
			if got[0].Kind() != tree.Object || got[0].Len() != 300 {
				t.Errorf("got a %v of length %d", got[0].Kind(), got[0].Len())
			}
			if entry, _ := got[1].Get("k300"); entry.String() != "[300]" {
				t.Errorf("the new entry is %v", entry)
			}
			var decoded map[string][]int
			if err := got[2].Decode(&decoded); err != nil || len(decoded) != 302 {
				t.Errorf("decoded %d entries, error %v", len(decoded), err)
			}
			if _, err := node.Set(t.Context(), tree.Path{"copy"}, got[3]); err != nil {
				t.Fatal(err)
			}
			if item, _ := node.Tree().Get(tree.Path{"copy"}); !item.Value().Equal(want[3]) {
				t.Error("the stored copy differs")
			}
			for i := range got {
				if got[i].String() != want[i].String() || !got[i].Equal(want[i]) {
					t.Errorf("the value of event %d differs from the tree at its revision", i)
				}
			}
		})
	}
}

func TestValueThatIsReadAfterTheNextWriteIsNotRebuilt(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const entries = 5000
		put, next := watchLargeMap(t, c.Node(c.Leader()), entries)
		allocations := testing.AllocsPerRun(1, func() {
			value := next().Value
			put()
			value.Get("k0")
		})
		if allocations > entries/2 {
			t.Errorf("%v allocations for one change of %d entries", allocations, entries)
		}
	})
}
