package storage

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestLogOfLargeEntriesIsCutByBytes writes 24 MiB in a few entries, all of which Raft alone would
// keep after each snapshot.
func TestLogOfLargeEntriesIsCutByBytes(t *testing.T) {
	often := func(cfg *cluster.Config) { cfg.SnapshotBytes, cfg.TrailingBytes = 4<<20, 8<<20 }
	testcluster.Run(t, 1, often, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		value := strings.Repeat("x", 1<<20-64)
		for range 24 {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"large"}, value); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		first, _ := v.Disks["a"].Logs.FirstIndex()
		last, _ := v.Disks["a"].Logs.LastIndex()
		if kept := last - first; kept < 5 || kept > 14 {
			t.Errorf("entries %d to %d are in the log", first, last)
		}
	})
}
