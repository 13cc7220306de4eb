package storage

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// A small state has a snapshot every 16 MiB, but its log is compacted only every 64 MiB. A mirror that needs
// a snapshot resets its watches, so more frequent snapshots must not shorten the log.
func TestFrequentSnapshotsDoNotShortenTheLog(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		name                    string
		bytes, budget, trailing uint64
		// The node is killed and restarted after the writes with the numbers killed and again.
		writes, killed, again int
		// The numbers of the writes that cause a snapshot, and of those that shorten the log.
		snapshots, compactions []int
	}{
		{name: "default", budget: 4 << 30, writes: 80, snapshots: []int{16, 32, 48, 64, 80}, compactions: []int{64}},
		{name: "smaller budget", budget: 512 << 20, writes: 64, snapshots: []int{16, 32, 48, 64}, compactions: []int{32, 64}},
		{name: "explicit setting", bytes: 16 << 20, budget: 4 << 30, writes: 16, snapshots: []int{16}, compactions: []int{16}},
		{name: "restarts", budget: 4 << 30, writes: 96, killed: 40, again: 76, snapshots: []int{16, 32, 48, 64, 80, 96}, compactions: []int{80}},
		{name: "restart, limit of bytes", budget: 4 << 30, trailing: 10_000, writes: 176, killed: 100, snapshots: []int{16, 32, 48, 64, 80, 96, 112, 128, 144, 160, 176}, compactions: []int{64, 176}},
	} {
		t.Run(c.name, func(t *testing.T) {
			tune := func(cfg *cluster.Config) {
				cfg.SnapshotBytes, cfg.MemoryBudget, cfg.TrailingLogs, cfg.NoHistory = c.bytes, c.budget, cmp.Or(c.trailing, 4), true
			}
			testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
				log, value := v.Disks["a"].Logs, strings.Repeat("x", 1<<20)
				var snapshots, compactions []int
				for i := 1; i <= c.writes; i++ {
					node := v.Nodes[v.Leader()]
					snapshot := node.Status().SnapshotIndex
					first, _ := log.FirstIndex()
					if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"large"}, value); err != nil {
						t.Fatal(err)
					}
					time.Sleep(2 * time.Second)
					if node.Status().SnapshotIndex != snapshot {
						snapshots = append(snapshots, i)
					}
					if now, _ := log.FirstIndex(); now != first {
						compactions = append(compactions, i)
					}
					if i == c.killed || i == c.again {
						v.Kill("a")
						v.Start("a")
					}
				}
				if !slices.Equal(snapshots, c.snapshots) || !slices.Equal(compactions, c.compactions) {
					t.Errorf("snapshots after the writes %v and compactions after %v, want %v and %v", snapshots, compactions, c.snapshots, c.compactions)
				}
			})
		})
	}
}

func TestShutdownKeepsTheLogThatASnapshotHasKept(t *testing.T) {
	tune := func(cfg *cluster.Config) { cfg.MemoryBudget, cfg.TrailingLogs = 4<<30, 4 }
	runWithHistory(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		node, value := v.Nodes["a"], strings.Repeat("x", 1<<20)
		for range 16 {
			if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"large"}, value); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * time.Second)
		writeLongLog(t, node)
		earlier := node.Status().SnapshotIndex
		if err := v.Take("a").Shutdown(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		first, _ := v.Disks["a"].Logs.FirstIndex()
		if final := v.Start("a").Status().SnapshotIndex; earlier == 0 || final <= earlier || first != 1 {
			t.Errorf("the log begins at %d after snapshots at %d and %d, want the whole log after two snapshots", first, earlier, final)
		}
	})
}

// The default threshold of bytes causes a snapshot every 16 writes, which must not restart the count of entries.
func TestSnapshotEntriesLimitTheLogOfLargeWrites(t *testing.T) {
	tier.Long(t)
	const trailing = 4
	for _, c := range []struct {
		name    string
		entries uint64
		killed  int // the number of the write after which the node restarts
	}{
		{name: "running", entries: 26},
		{name: "restart after a snapshot that kept the log", entries: 30, killed: 17},
	} {
		t.Run(c.name, func(t *testing.T) {
			tune := func(cfg *cluster.Config) {
				cfg.SnapshotEntries, cfg.TrailingLogs, cfg.MemoryBudget, cfg.NoHistory = c.entries, trailing, 4<<30, true
			}
			testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
				log, value := v.Disks["a"].Logs, strings.Repeat("x", 1<<20)
				var longest uint64
				for i := 1; i <= 40; i++ {
					if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"large"}, value); err != nil {
						t.Fatal(err)
					}
					time.Sleep(1100 * time.Millisecond)
					first, _ := log.FirstIndex()
					last, _ := log.LastIndex()
					longest = max(longest, last-first+1)
					if i == c.killed {
						v.Kill("a")
						v.Start("a")
					}
				}
				if longest < c.entries-2 || longest > c.entries+trailing {
					t.Errorf("the log had up to %d entries, want about %d and at most %d more", longest, c.entries, trailing)
				}
			})
		})
	}
}
