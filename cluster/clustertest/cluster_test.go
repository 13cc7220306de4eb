package clustertest_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var x = tree.Path{"x"}

// set writes x, which must succeed.
func set(t testing.TB, node *cluster.Node, value int) {
	t.Helper()
	if _, err := node.Set(t.Context(), x, value); err != nil {
		t.Fatal(err)
	}
}

// value returns the node's local value at x.
func value(node *cluster.Node) any {
	item, _ := node.Tree().Get(x)
	return item.Value().Any()
}

func TestPartitionedLeaderIsReplaced(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		c.Partition(old)
		leader := c.Leader()
		if leader == old || len(c.Followers()) != 1 {
			t.Fatalf("%s leads after %s, followed by %v", leader, old, c.Followers())
		}
		short, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		if _, err := c.Node(old).Set(short, x, 1); err == nil {
			t.Error("a node that is cut off has written")
		}
		set(t, c.Node(leader), 2)
		if value(c.Node(old)) != nil {
			t.Error("a node that is cut off has heard of a write")
		}
		c.Heal()
		c.Converged()
		set(t, c.Node(old), 3)
	})
}

func TestPausedNodeReceivesMessagesLate(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		id := c.Followers()[0]
		c.Pause(id)
		set(t, c.Node(c.Leader()), 1)
		c.Advance(time.Minute)
		if value(c.Node(id)) != nil {
			t.Error("a paused node has heard of a write")
		}
		c.Resume(id)
		c.Converged()
		if value(c.Node(id)) == nil {
			t.Error("a node that was resumed does not hear of the write")
		}
	})
}

// TestKillLosesUnsyncedWrites also checks that flushed writes survive.
func TestKillLosesUnsyncedWrites(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		set(t, c.Node("a"), 1)
		c.SlowDisk("a", 3*time.Second)
		written := make(chan error)
		go func() {
			_, err := c.Node("a").Set(t.Context(), x, 2)
			written <- err
		}()
		c.Advance(2 * time.Second)
		c.Kill("a")
		if err := <-written; !errors.Is(err, cluster.ErrOutcomeUnknown) {
			t.Errorf("the write that was under way: %v", err)
		}
		if _, err := c.Node("a").Set(t.Context(), x, 3); !errors.Is(err, cluster.ErrClosed) {
			t.Errorf("a write on a killed node: %v", err)
		}
		c.SlowDisk("a", 0)
		node := c.Restart("a")
		if err := node.WaitReady(t.Context()); err != nil || value(node) != int64(1) {
			t.Errorf("after the restart x is %v, want 1, %v", value(node), err)
		}
	})
}

func TestKillDoesNotNotifyPeers(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		old := c.Leader()
		if _, err := c.Node(old).Apply(t.Context(), cluster.Set(x, 1), cluster.Ephemeral(x, time.Minute)); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		c.Kill(old)
		if time.Since(began) != 0 {
			t.Errorf("the kill took %v", time.Since(began))
		}
		// A new leader may not have applied the last writes of the old one yet.
		next := c.Node(c.Leader())
		if _, err := next.Read(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := value(next); got != int64(1) {
			t.Errorf("the ephemeral item is %v, want 1: a killed node must not end its session", got)
		}
		c.Restart(old)
		c.Converged()
	})
}

func TestRestartedNodesKeepTheirState(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		behind := c.Followers()[0]
		c.Kill(behind)
		for i := range 50 {
			set(t, c.Node(c.Leader()), i)
			c.Advance(time.Second) // snapshots are taken, and the log is cut
		}
		for _, id := range c.IDs() {
			c.Restart(id)
		}
		if state := c.Converged(); state.Revision() != 50 {
			t.Errorf("the nodes come to revision %d, want 50", state.Revision())
		}
		if index := c.Node(behind).Status().SnapshotIndex; index == 0 {
			t.Error("the node that was behind has no snapshot: the test tests nothing")
		}
	}, func(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 5, 1 })
}

func TestSlowDisk(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader := c.Node(c.Leader())
		for _, id := range c.IDs() {
			c.SlowDisk(id, time.Second)
		}
		began := time.Now()
		set(t, leader, 1)
		if took := time.Since(began); took < time.Second {
			t.Errorf("a write took %v", took)
		}
	})
}

func TestLaggingNodeHasAnOldStateAndCanWrite(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, late := c.Node(c.Leader()), c.Followers()[0]
		c.Lag(late, 300*time.Millisecond)
		set(t, leader, 1)
		if value(c.Node(late)) != nil {
			t.Error("the node is not late")
		}
		c.Advance(310 * time.Millisecond)
		if value(c.Node(late)) == nil {
			t.Error("the node is later than its lag")
		}
		set(t, c.Node(late), 2)
		if value(leader) != int64(2) {
			t.Error("the write of the late node has not come")
		}
	})
}

func TestAdvanceExpiresLeases(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		if _, err := node.Apply(t.Context(), cluster.Insert(x, 1), cluster.Expire(x, time.Minute)); err != nil {
			t.Fatal(err)
		}
		c.Advance(59 * time.Second)
		if value(node) == nil {
			t.Error("the lease has ended early")
		}
		c.Advance(3 * time.Second)
		if value(node) != nil {
			t.Error("the lease has not ended")
		}
	})
}

// TestRandomFaultsAreUndoneAndLoseNothing runs a writer on each node.
func TestRandomFaultsAreUndoneAndLoseNothing(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ctx, stop := context.WithCancel(t.Context())
		written := make(chan int)
		for _, id := range c.IDs() {
			go func() {
				n := 0
				for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
					_, err := c.Node(id).Set(ctx, x.Child(id), n)
					c.Wrote(x.Child(id), n, err)
					n++
				}
				written <- n
			}()
		}
		c.RandomFaults(tier.Pick(30*time.Second, time.Minute))
		stop()
		for range c.IDs() {
			if n := <-written; n < 100 {
				t.Errorf("a writer has tried %d writes: the test tests little", n)
			}
		}
		c.NothingLost()
		if len(c.Followers()) != 2 {
			t.Errorf("%v run beside the leader", c.Followers())
		}
	})
}

// TestServiceMayShutDownSlowly guards against a false deadlock: synctest reports one for goroutines
// that are still blocked when the test returns.
func TestServiceMayShutDownSlowly(t *testing.T) {
	ended := false
	clustertest.Run(t, 1, func(t *testing.T, _ *clustertest.Cluster) {
		go func() {
			<-t.Context().Done()
			time.Sleep(30 * time.Second)
			ended = true
		}()
	})
	if !ended {
		t.Error("it has not ended")
	}
}
