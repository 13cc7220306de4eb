package reads

import (
	"context"
	"errors"
	"iter"
	"regexp"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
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

// watchEnd runs a watch with RequireLeader, and returns a channel that gets its final error.
func watchEnd(ctx context.Context, n *cluster.Node) <-chan error {
	end := make(chan error, 1)
	go func() {
		for _, err := range n.Watch(ctx, tree.Subtree(tree.Path{"n"}), cluster.RequireLeader()) {
			if err != nil {
				end <- err
			}
		}
	}()
	synctest.Wait()
	return end
}

// checkEnd checks that a watch has ended with want, or is running if want is nil.
func checkEnd(t *testing.T, name string, end <-chan error, want error) {
	t.Helper()
	synctest.Wait()
	var err error
	select {
	case err = <-end:
	default:
	}
	if !errors.Is(err, want) {
		t.Errorf("%s: got %v, want %v", name, err, want)
	}
}

// awaitLeader waits until n knows a leader, or until it knows none.
func awaitLeader(t *testing.T, n *cluster.Node, known bool) {
	t.Helper()
	for leader, err := range n.ObserveLeader(t.Context()) {
		if err != nil {
			t.Fatal(err)
		}
		if (leader.ID != "") == known {
			return
		}
	}
}

func TestRequireLeaderCountsFromEachLossOfTheLeader(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		const limit = 3 * time.Second
		cut := c.Followers()[0]
		n := c.Node(cut)
		before := watchEnd(t.Context(), n)
		for range 3 {
			c.Partition(cut)
			awaitLeader(t, n, false)
			time.Sleep(limit - time.Millisecond)
			during := watchEnd(t.Context(), n)
			checkEnd(t, "started before the loss, within the limit", before, nil)
			checkEnd(t, "started during the loss, within the limit", during, nil)
			time.Sleep(time.Millisecond)
			checkEnd(t, "started before the loss", before, cluster.ErrNoLeader)
			checkEnd(t, "started during the loss", during, cluster.ErrNoLeader)
			checkEnd(t, "started after the limit", watchEnd(t.Context(), n), cluster.ErrNoLeader)
			c.Heal()
			awaitLeader(t, n, true)
			before = watchEnd(t.Context(), n)
			time.Sleep(2 * limit)
			checkEnd(t, "started when the leader returned", before, nil)
		}
	})
}

func TestRequireLeaderEndsWithItsOwnContextOrTheNode(t *testing.T) {
	for _, leaderless := range []bool{false, true} {
		clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
			id := c.Followers()[0]
			n := c.Node(id)
			if leaderless {
				c.Partition(id)
				awaitLeader(t, n, false)
			}
			ctx, cancel := context.WithCancel(t.Context())
			first, second := watchEnd(ctx, n), watchEnd(t.Context(), n)
			cancel()
			checkEnd(t, "the canceled watch", first, context.Canceled)
			checkEnd(t, "the other watch", second, nil)
			c.Kill(id)
			checkEnd(t, "started before the stop", second, cluster.ErrClosed)
			checkEnd(t, "started after the stop", watchEnd(t.Context(), n), cluster.ErrClosed)
		})
	}
}

func TestElectionWakesOneGoroutineForAllWatches(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		n := c.Node(c.Leader())
		watchEnd(t.Context(), n)
		one := goroutinesIn("AwaitLoss")
		for range 20 {
			watchEnd(t.Context(), n)
		}
		if all := goroutinesIn("AwaitLoss"); one == 0 || all != one {
			t.Errorf("%d goroutines follow the leader for one watch, and %d for 21", one, all)
		}
	})
}

// goroutinesIn counts the goroutines of the caller's synctest bubble that are in the named function.
func goroutinesIn(function string) (count int) {
	dump := make([]byte, 16<<20)
	stacks := strings.Split(string(dump[:runtime.Stack(dump, true)]), "\n\n")
	bubbleOf := regexp.MustCompile(`synctest bubble \d+`).FindString
	for _, stack := range stacks {
		if bubbleOf(stack) == bubbleOf(stacks[0]) && strings.Contains(stack, "."+function+"(") {
			count++
		}
	}
	return count
}
