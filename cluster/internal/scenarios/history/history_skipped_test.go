package history

import (
	"io"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
)

func TestClusterThatBeginsWithARestoreHasNoPast(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		leader, late, ctx := c.Node(c.Leader()), c.Followers()[0], t.Context()
		c.Partition(late) // it gets a snapshot
		first := restoreTree(t, leader, map[string]any{"users": 1})
		restored := leader.Tree()
		scenarios.WriteOrders(t, leader)
		applyAll(ctx, t, leader, cluster.Put(scenarios.UsersPath, 2))
		replaced := leader.Tree()
		c.Advance(5 * time.Second)
		c.Heal()
		c.Converged()
		mirror := c.AddMirror()
		expectNoPast := func() {
			t.Helper()
			c.Advance(3500 * time.Millisecond) // members fill their gaps, and report that to mirrors
			for _, id := range append(c.IDs(), mirror) {
				for _, revision := range []uint64{0, 1, first - 2, first - 1} {
					scenarios.ExpectSkipped(t, c.Node(id), revision, first)
				}
				if oldest := c.Node(id).Status().Remembered; oldest != first {
					t.Errorf("%s reports %d as its oldest revision, want %d", id, oldest, first)
				}
			}
		}
		expectNoPast()
		second := restoreTree(t, leader, map[string]any{"users": 3})
		restartAll(c)
		expectNoPast()

		node := c.Node(mirror)
		if changes := scenarios.ListHistory(t, node, scenarios.UsersPath); len(changes) != 3 || changes[2].Revision != first {
			t.Errorf("the history is %v", changes)
		}
		if _, err := node.Revert(ctx, nil, second-1); err != nil || !node.Tree().Root().Value().Equal(replaced.Root().Value()) {
			t.Errorf("undoing the second restore gives %v: %v", node.Tree().Root().Value(), err)
		}
		scenarios.ExpectReverted(t, node, nil, restored)
		// A compaction erases where the skipped revisions began.
		for _, revision := range []uint64{first - 2, first - 1} {
			if err := node.CompactHistory(ctx, revision); err != nil {
				t.Fatal(err)
			}
			c.Advance(3 * time.Second)
			scenarios.ExpectSkipped(t, c.Node("a"), revision, first)
		}
	}, scenarios.QuickSnapshots)
}

// The skipped revisions are older than the restore's segment, and must not expire before it.
func TestOldestRevisionIsReadableWhileAFirstRestoreExpires(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		first := restoreTree(t, node, map[string]any{"users": 1})
		c.Advance(2500 * time.Millisecond)
		applyAll(ctx, t, node, cluster.Put(scenarios.UsersPath, 2))
		restartAll(c)
		node = c.Node("a")
		for range 90 {
			c.Advance(time.Second + time.Millisecond)
			oldest := node.Status().Remembered
			if _, err := node.TreeAt(ctx, oldest); err != nil || oldest < first {
				t.Fatalf("the restore is revision %d, and the oldest is %d: %v", first, oldest, err)
			}
		}
		if changes := scenarios.ListHistory(t, node, scenarios.UsersPath); len(changes) > 1 {
			t.Errorf("the restore has not expired: %v", changes)
		}
	}, func(cfg *cluster.Config) { cfg.HistoryAge = time.Minute })
}

func TestSkippedRevisionIsRefusedForAnItemThatTheRestoreLeftAlone(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		applyAll(ctx, t, node, cluster.Put(scenarios.UsersPath, 1))
		last := node.Tree()
		c.Advance(time.Second)
		backup, err := node.Backup(ctx, io.Discard)
		if err != nil {
			t.Fatal(err)
		}
		restore := scenarios.Must(node.Restore(ctx, backup, nil))
		scenarios.ExpectSkipped(t, node, last.Revision()+1, restore)
		scenarios.ExpectSkipped(t, node, restore-2, restore)
		scenarios.ExpectReverted(t, node, scenarios.UsersPath, last)
		// This cluster did begin empty.
		if _, err := node.Revert(ctx, nil, 0); err != nil || node.Tree().Len() > 0 || node.Status().Remembered != 0 {
			t.Errorf("the tree is %v, and the oldest revision %d: %v", node.Tree().Root().Value(), node.Status().Remembered, err)
		}
	})
}

func TestRestoreIntoAnEmptiedClusterCanBeUndone(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, ctx := c.Node("a"), t.Context()
		applyAll(ctx, t, node, cluster.Put(scenarios.UsersPath, 1))
		applyAll(ctx, t, node, cluster.Remove(scenarios.UsersPath))
		restore := restoreTree(t, node, map[string]any{"users": 2})
		if _, err := node.Revert(ctx, nil, restore-1); err != nil || node.Tree().Len() > 0 {
			t.Errorf("the tree is %v: %v", node.Tree().Root().Value(), err)
		}
	})
}
