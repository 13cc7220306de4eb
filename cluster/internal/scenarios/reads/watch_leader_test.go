package reads

import (
	"errors"
	"iter"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

func TestRequireLeaderEndsOnlyTheWatchOfAPartitionedNode(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		at := tree.Path{"n"}
		open := func(id string, options ...cluster.WatchOption) func() (cluster.Event, error, bool) {
			next, stop := iter.Pull2(c.Node(id).Watch(t.Context(), tree.Subtree(at), options...))
			t.Cleanup(stop)
			return next
		}
		cut, other := c.Leader(), c.Followers()[0]
		ended, kept, plain := open(cut, cluster.RequireLeader()), open(other, cluster.RequireLeader()), open(cut)
		for _, next := range []func() (cluster.Event, error, bool){ended, kept, plain} {
			if event, err, _ := next(); err != nil || !event.Synced {
				t.Fatalf("first event %+v, error %v", event, err)
			}
		}
		c.Partition(cut)
		start := time.Now()
		if _, err, _ := ended(); !errors.Is(err, cluster.ErrNoLeader) || time.Since(start) > 5*time.Second {
			t.Errorf("the partitioned node's watch ended after %v with %v", time.Since(start), err)
		}
		if _, err, _ := open(cut, cluster.RequireLeader())(); !errors.Is(err, cluster.ErrNoLeader) {
			t.Errorf("a new watch on the partitioned node: %v", err)
		}
		if _, err := c.Node(other).Set(t.Context(), at, 1); err != nil {
			t.Fatal(err)
		}
		if event, err, _ := kept(); err != nil || event.Value.Int() != 1 {
			t.Errorf("after the election: %+v, error %v", event, err)
		}
		c.Heal()
		if event, err, _ := plain(); err != nil || event.Value.Int() != 1 {
			t.Errorf("without the option: %+v, error %v", event, err)
		}
	})
}
