package cluster_test

import (
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// TestLogOfLargeEntriesIsCutByBytes writes 24 MiB in a few entries, all of which Raft alone would
// keep after each snapshot.
func TestLogOfLargeEntriesIsCutByBytes(t *testing.T) {
	often := func(cfg *cluster.Config) { cfg.SnapshotBytes, cfg.TrailingBytes = 4<<20, 8<<20 }
	inVirtualTime(t, 1, often, func(t *testing.T, v *virtual) {
		node := v.nodes[v.leader()]
		value := strings.Repeat("x", 1<<20-64)
		for range 24 {
			if _, err := node.Set(within(t, time.Minute), path("large"), value); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Second)
		}
		first, _ := v.disks["a"].logs.FirstIndex()
		last, _ := v.disks["a"].logs.LastIndex()
		if kept := last - first; kept < 5 || kept > 14 {
			t.Errorf("entries %d to %d are in the log", first, last)
		}
	})
}
