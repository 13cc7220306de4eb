package typed

import (
	"fmt"
	"iter"
	"sync"
	"testing"
	"testing/synctest"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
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
	pull, stop := iter.Pull2(cluster.NewMap[any](node, path).Watch(t.Context(), options...))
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

// Concurrent writes share the allocations of their log entry. The limit has room for those of the race detector.
func TestOverwritingARecordAllocatesLittle(t *testing.T) {
	type account struct {
		Name, Email, Team, Created string
		Age, Logins                int
		Active                     bool
		Score                      float64
	}
	versions := [2]account{
		{"User 1", "user1@example.org", "team-1", "2026-01-02T03:04:01Z", 19, 1, true, 0.25},
		{"User 2", "user2@example.org", "team-2", "2026-01-02T03:04:02Z", 20, 2, false, 0.5},
	}
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		const writers, rounds, limit = 128, 10, 30
		accounts := cluster.NewMap[account](c.Node(c.Leader()), tree.Path{"accounts"})
		allocations := testing.AllocsPerRun(1, func() {
			var all sync.WaitGroup
			for writer := range writers {
				all.Go(func() {
					key := fmt.Sprint("k", writer)
					for round := range rounds {
						if _, err := accounts.Put(t.Context(), key, versions[round%2]); err != nil {
							t.Error(err)
						}
					}
				})
			}
			all.Wait()
		})
		if each := allocations / (writers * rounds); each > limit {
			t.Errorf("%.1f allocations for each Put, want at most %d", each, limit)
		}
	})
}
