package cluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

var ordersPath = tree.Path{"orders"}

// writeOrders writes five orders, and returns the revision before them and those of the orders.
func writeOrders(t *testing.T, node *cluster.Node) (before uint64, revisions []uint64) {
	t.Helper()
	before = node.Tree().Revision()
	for i := range 5 {
		revision, err := node.Put(t.Context(), ordersPath.Child(fmt.Sprint("o", i)), i)
		if err != nil {
			t.Fatal(err)
		}
		revisions = append(revisions, revision)
	}
	return before, revisions
}

// writeNoise makes the given number of changes to another subtree.
func writeNoise(t *testing.T, node *cluster.Node, changes int) {
	t.Helper()
	const writers = 500
	var all sync.WaitGroup
	for writer := range writers {
		all.Go(func() {
			for range changes / writers {
				if _, err := node.Apply(t.Context(), cluster.Add(tree.Path{"noise", fmt.Sprint(writer)}, 1)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	all.Wait()
}

// replayOrders resumes a watch of the orders, and returns the revisions of its changes.
func replayOrders(t *testing.T, node *cluster.Node, since uint64) (revisions []uint64, reset bool) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for event, err := range node.Watch(ctx, tree.Subtree(ordersPath), cluster.EveryChange(), cluster.Since(since)) {
		if err != nil {
			t.Fatal(err)
		}
		if event.Synced {
			return revisions, event.Reset
		}
		if len(event.Changes()) != 1 || !event.Reasons.Has(cluster.ReasonWrite) {
			t.Errorf("revision %d has the changes %v and the reasons %v", event.Revision, event.Changes(), event.Reasons)
		}
		revisions = append(revisions, event.Revision)
	}
	return nil, false
}

func expectOrders(t *testing.T, node *cluster.Node, since uint64, want []uint64) {
	t.Helper()
	if got, reset := replayOrders(t, node, since); reset || !slices.Equal(got, want) {
		t.Fatalf("%s replays %v (reset: %t), want %v", node.Status().ID, got, reset, want)
	}
}

func TestWatchResumesAfterManyOtherWrites(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		before, want := writeOrders(t, c.Node("a"))
		writeNoise(t, c.Node("a"), 12_000)
		c.Converged()
		for _, id := range c.IDs() {
			expectOrders(t, c.Node(id), before, want)
		}
	})
}

func TestWatchResumesAfterSnapshotAndRestart(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		before, want := writeOrders(t, c.Node("a"))
		c.Advance(cluster.DefaultSnapshotAge + time.Minute)
		for _, id := range c.IDs() {
			if c.Node(id).Status().SnapshotIndex == 0 {
				t.Fatalf("%s has no snapshot", id)
			}
			c.Kill(id)
		}
		for _, id := range c.IDs() {
			c.Restart(id)
		}
		c.Converged()
		expectOrders(t, c.Node("b"), before, want)
	}, func(cfg *cluster.Config) { cfg.HeartbeatTimeout = 10 * time.Second })
}

// quickSnapshots makes a member that was down need a snapshot.
func quickSnapshots(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 2, 1 }

func TestMemberGetsMissedHistoryFromAPeer(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, late := c.Node(c.Leader()), c.Followers()[0]
		live := make(chan cluster.Event, 100)
		go func() {
			for event := range c.Node(late).Watch(t.Context(), tree.Subtree(ordersPath), cluster.EveryChange()) {
				live <- event
			}
		}()
		<-live
		c.Partition(late)
		before, want := writeOrders(t, leader)
		c.Advance(5 * time.Second)
		c.Heal()
		c.Converged()
		for _, revision := range want {
			if event := <-live; event.Revision != revision || event.Reset {
				t.Fatalf("the live watch has revision %d (reset: %t), want %d", event.Revision, event.Reset, revision)
			}
		}
		c.Advance(5 * time.Second)
		c.Partition(late) // by now the member has its own copy
		expectOrders(t, c.Node(late), before, want)
	}, quickSnapshots)
}

func TestTreeAtEqualsTheTreeOfThatRevision(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, trees := c.Node("a"), []*tree.Tree{c.Node("a").Tree()}
		user := tree.Path{"users", "anna"}
		for _, op := range []cluster.Op{
			cluster.Put(user, map[string]any{"age": 1, "tags": []string{"x"}}), cluster.Put(tree.Path{"boss"}, user),
			cluster.Append(user.Child("tags"), "y"), cluster.Add(user.Child("age"), 1), cluster.Remove(tree.Path{"users"}), cluster.Put(user, 3),
		} {
			if _, err := node.Apply(t.Context(), op); err != nil {
				t.Fatal(err)
			}
			trees = append(trees, node.Tree())
		}
		linked, err := tree.ParseQuery([]byte(`{"boss": {"age": 1}}`))
		if err != nil {
			t.Fatal(err)
		}
		for _, source := range []string{"memory", "store"} {
			for revision, want := range trees {
				got, err := node.TreeAt(t.Context(), uint64(revision))
				if err != nil || got.Digest() != want.Digest() {
					t.Fatalf("from the %s, revision %d is %v, %v", source, revision, got, err)
				}
				for _, query := range []tree.Query{tree.Subtree(user), linked} {
					got, err = node.TreeAt(t.Context(), uint64(revision), query)
					if err != nil || got.Revision() != want.Revision() || !query.Result(got).Equal(query.Result(want)) {
						t.Fatalf("from the %s, %v differs at revision %d: %v", source, query, revision, err)
					}
				}
			}
			c.Advance(2 * time.Second)
			node = c.Restart("a")
		}
	}, quickSnapshots)
}

func TestHistoryListsTheChangesOfAnItem(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, path := c.Node("a"), tree.Path{"a", "x"}
		for _, ops := range [][]cluster.Op{
			{cluster.Put(path, 1)}, {cluster.Set(tree.Path{"a"}, map[string]int{"other": 1})}, {cluster.Put(path, 2), cluster.Expire(path, time.Second)},
		} {
			if _, err := node.Apply(t.Context(), ops...); err != nil {
				t.Fatal(err)
			}
		}
		c.Advance(5 * time.Second)
		all := []string{"4 lease 2>null", "3 transaction 1>2", "1 write null>1"}
		// The changes are first in memory, and after the restart mostly in the store.
		for range 2 {
			for before, want := range map[uint64][]string{0: all, 99: all, 4: all[1:], 2: all[2:], 1: nil} {
				var got []string
				for change, err := range node.History(t.Context(), path, before) {
					if err != nil || len(change.Changes()) != 1 {
						t.Fatal(change, err)
					}
					got = append(got, fmt.Sprintf("%d %v %v>%v", change.Revision, change.Reasons, change.Old.Value(), change.New.Value()))
				}
				if !slices.Equal(got, want) {
					t.Errorf("before %d: got %q, want %q", before, got, want)
				}
			}
			node = c.Restart("a")
		}
	}, quickSnapshots)
}

func TestHistoryListsRecentChangesThatAreNotStored(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		_, want := writeOrders(t, c.Node("a"))
		var got []uint64
		for change, err := range c.Node("a").History(t.Context(), ordersPath, 0) {
			if got = append(got, change.Revision); err != nil {
				t.Fatal(err)
			}
		}
		if slices.Reverse(got); !slices.Equal(got, want) {
			t.Errorf("got %v, want %v", got, want)
		}
	}, noHistory)
}

func TestCompactHistoryReachesAMemberThatWasDown(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, down := c.Node(c.Leader()), c.Followers()[0]
		before, revisions := writeOrders(t, leader)
		c.Advance(2 * time.Second)
		c.Kill(down)
		if err := leader.CompactHistory(t.Context(), revisions[4]+1); !errors.Is(err, cluster.ErrInvalid) {
			t.Errorf("compacting the future: %v", err)
		}
		if err := leader.CompactHistory(t.Context(), revisions[2]); err != nil {
			t.Fatal(err)
		}
		if err := c.Restart(down).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
		for _, id := range c.IDs() {
			node := c.Node(id)
			_, err := node.TreeAt(t.Context(), revisions[1])
			if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || !errors.Is(err, cluster.ErrCompacted) || gone.Oldest != revisions[2] {
				t.Errorf("%s reads a compacted revision: %v", id, err)
			}
			if _, reset := replayOrders(t, node, before); !reset || node.Status().Remembered != revisions[2] {
				t.Errorf("%s: reset is %t, and the oldest revision is %d", id, reset, node.Status().Remembered)
			}
			expectOrders(t, node, revisions[2], revisions[3:])
		}
	}, quickSnapshots)
}

func TestCursorRegisteredAfterTheLastSnapshotSurvivesRestarts(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node, cursor := c.Node("a"), tree.Path{"cursor"}
		before, want := writeOrders(t, node)
		c.Advance(90 * time.Second) // a snapshot
		if _, err := node.Apply(t.Context(), cluster.Put(cursor, before), cluster.HoldHistory(cursor)); err != nil {
			t.Fatal(err)
		}
		c.Advance(20 * time.Second) // the orders pass the age limit
		for _, id := range c.IDs() {
			if status := c.Node(id).Status(); status.SnapshotIndex == 0 || status.SnapshotIndex >= status.AppliedIndex {
				t.Fatalf("the snapshot must precede the cursor: %+v", status)
			}
			c.Kill(id)
			c.Restart(id)
			c.Converged()
		}
		for _, id := range c.IDs() {
			expectOrders(t, c.Node(id), before, want)
		}
	}, func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.HistoryAge = time.Minute, 100*time.Second })
}

// expectOldest checks that a node serves the oldest revision that it reports, and none before it.
func expectOldest(t *testing.T, node *cluster.Node, want uint64) {
	t.Helper()
	status := node.Status()
	if _, err := node.TreeAt(t.Context(), status.Remembered); err != nil || status.Remembered != want {
		t.Errorf("%s reports %d as its oldest revision, want %d: %v", status.ID, status.Remembered, want, err)
	}
	if want == 0 {
		return
	}
	_, err := node.TreeAt(t.Context(), want-1, tree.Subtree(ordersPath))
	if gone, ok := errors.AsType[*cluster.CompactedError](err); !ok || gone.Oldest != want {
		t.Errorf("%s reads revision %d: %v", status.ID, want-1, err)
	}
}

func TestNodesReportTheOldestRevisionThatTheyServe(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		_, revisions := writeOrders(t, c.Node("a"))
		c.Advance(5 * time.Minute)
		c.Restart("c") // which has dropped its own history, and now loses its recent changes
		c.Advance(3 * time.Second)
		nodes := []*cluster.Node{c.Node("a"), c.Node("c"), c.Node(c.AddMirror())}
		for _, node := range nodes {
			expectOldest(t, node, 0)
		}
		if err := nodes[0].CompactHistory(t.Context(), revisions[2]); err != nil {
			t.Fatal(err)
		}
		c.Converged()
		for _, node := range nodes {
			expectOldest(t, node, revisions[2])
		}
	}, quickSnapshots, func(cfg *cluster.Config) {
		if cfg.ID == "c" {
			cfg.HistoryAge = time.Minute
		}
	})
}

func TestSlowWatchDoesNotDeliverCompactedChanges(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		for event, err := range node.Watch(t.Context(), tree.Subtree(ordersPath), cluster.EveryChange()) {
			if err != nil {
				t.Fatal(err)
			}
			if !event.Synced {
				if !event.Reset {
					t.Errorf("the watch delivers revision %d", event.Revision)
				}
				return
			}
			_, revisions := writeOrders(t, node)
			if err := node.CompactHistory(t.Context(), revisions[2]); err != nil {
				t.Fatal(err)
			}
		}
	})
}
