package startup

import (
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// The beginning of the log can be far older than anything that the member served before it lost its disk.
func TestStoredStateOfAnInterruptedReadmissionIsNotServed(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		// The padding is too large to share a request with the first writes, and the links do not deliver it before the outage.
		countUp(v, 300)
		quarter := strings.Repeat("x", protocol.MaxCommandBytes/4-4<<10)
		var padding []cluster.Op
		for _, key := range []string{"w", "x", "y", "z"} {
			padding = append(padding, cluster.Set(tree.Path{"padding", key}, quarter))
		}
		v.MustApply(v.Leader(), padding...)
		last := v.Nodes[v.Leader()].Tree().Revision()
		v.Stop("a")
		delete(v.Disks, "a")
		sent := 0
		for _, id := range []string{"b", "c"} {
			v.Net.Latency(id, "a", func(size int) time.Duration {
				if sent += size; sent > len(quarter) && size > 0 {
					return time.Hour
				}
				return 0
			})
		}
		node := v.Start("a")
		for deadline := time.Now().Add(time.Minute); node.Tree().Revision() == 0; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatal("the member applied nothing")
			}
		}
		v.Kill("b")
		v.Kill("c")
		v.StopAll()
		if node.Tree().Revision() >= last {
			t.Fatal("the member caught up before the outage")
		}
		checkNotReady(t, v.Start("a"))
		v.Net.Latency("b", "a", nil)
		v.Net.Latency("c", "a", nil)
		v.Start("b")
		v.Start("c")
		v.Converged()
		v.StopAll()
		wantCount(t, v.Start("a"), 300)
	})
}

func TestStoredStateFollowsSnapshotsRestoresAndRecoveries(t *testing.T) {
	tier.Long(t)
	for name, storage := range map[string]*cluster.Storage{"bolt": nil, "wal": wal.Storage} {
		t.Run(name, func(t *testing.T) {
			scenarios.SkipIfUnsupported(t, storage)
			root := t.TempDir()
			tune := func(cfg *cluster.Config) { inDirs(root, storage, true)(cfg); cfg.TrailingLogs = 1 }
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				ctx, markPath := testcluster.Within(t, time.Hour), filepath.Join(root, "a", datadir.CommitFile)
				must := func(err error) {
					t.Helper()
					if err != nil {
						t.Fatal(err)
					}
				}
				restartAlone := func(want int) {
					t.Helper()
					v.StopAll()
					wantCount(t, v.Start("a"), want)
				}
				countUp(v, 3)
				backup, err := v.Nodes["a"].BackupLocal(ctx, io.Discard)
				must(err)
				time.Sleep(2 * time.Second)
				oldMark, err := os.ReadFile(markPath)
				must(err)
				countUp(v, 3)

				// After a crash, the history can be ahead of the mark.
				v.StopAll()
				must(os.WriteFile(markPath, oldMark, 0o600))
				restartAlone(3)
				want := int64(3)
				for change, err := range v.Nodes["a"].History(ctx, storedCount, 0) {
					if must(err); change.New.Value().Int() != want {
						t.Fatalf("the history has %v, want %d", change.New.Value(), want)
					}
					want--
				}
				if want != 0 {
					t.Errorf("the history lacks %d changes", want)
				}
				if scenarios.Inside(v.Nodes["a"]).TakeSnapshot() == nil {
					t.Error("the member took a snapshot of entries that Raft has not delivered")
				}

				// A leader's snapshot replaces the replayed state.
				v.StopAll()
				v.Start("b")
				v.Start("c")
				countUp(v, 4)
				must(scenarios.Inside(v.Nodes["b"]).TakeSnapshot())
				must(scenarios.Inside(v.Nodes["c"]).TakeSnapshot())
				v.StopAll() // a running leader may already have read the entries for "a"
				v.StartAll()
				countUp(v, 1)
				if v.Nodes["a"].Status().SnapshotIndex == 0 {
					t.Error("the member has installed no snapshot")
				}
				restartAlone(11)

				v.Start("b")
				_, err = v.Nodes[v.Leader()].Restore(ctx, backup, nil)
				must(err)
				countUp(v, 1)
				restartAlone(4)

				v.StopAll()
				_, err = cluster.Recover(ctx, v.ConfigOf("a"), false)
				must(err)
				v.Peers = v.Peers[:1]
				restartAlone(4)
				countUp(v, 1)
				restartAlone(5)
			})
		})
	}
}
