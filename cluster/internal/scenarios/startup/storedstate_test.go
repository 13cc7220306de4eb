package startup

import (
	"errors"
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
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

var storedCount = tree.Path{"db", "n"}

func serveWithoutQuorum(cfg *cluster.Config) { cfg.ServeWithoutQuorum = true }

// countUp increments storedCount n times, and waits until all nodes have applied that.
func countUp(v *testcluster.Virtual, n int) {
	leader := v.Leader()
	for range n {
		v.MustApply(leader, cluster.Add(storedCount, 1))
	}
	v.Converged()
}

func wantCount(t *testing.T, node *cluster.Node, want int) {
	t.Helper()
	setting := cluster.NewSetting(node, storedCount, -1)
	got, err := setting.Get()
	if got != want || err != nil {
		t.Fatalf("the setting is %d, %v; want %d", got, err, want)
	}
}

// inDirs returns a Tune that stores each node's data in a directory under root.
func inDirs(root string, storage *cluster.Storage, serve bool) func(*cluster.Config) {
	return func(cfg *cluster.Config) {
		cfg.Dir, cfg.Storage, cfg.Tune, cfg.ServeWithoutQuorum = filepath.Join(root, cfg.ID), storage, nil, serve
	}
}

func TestStoredStateIsServedWithoutQuorum(t *testing.T) {
	tier.Long(t)
	for name, tune := range map[string]func(*cluster.Config){
		"memory": serveWithoutQuorum, "bolt": inDirs(t.TempDir(), nil, true), "wal": inDirs(t.TempDir(), wal.Storage, true),
		"snapshots": func(cfg *cluster.Config) { cfg.ServeWithoutQuorum, cfg.SnapshotEntries, cfg.TrailingLogs = true, 2, 1 },
	} {
		t.Run(name, func(t *testing.T) {
			if name == "wal" {
				scenarios.SkipIfUnsupported(t, wal.Storage)
			}
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				countUp(v, 20)
				time.Sleep(2 * time.Second)
				countUp(v, 7)
				for range 2 { // a run without a quorum keeps the state for the next one
					v.StopAll()
					wantCount(t, v.Start("a"), 27)
					time.Sleep(3 * time.Second)
				}
				node := v.Nodes["a"]
				for name, read := range localReads(node) {
					got, err := read(testcluster.Within(t, time.Second))
					if name == "Backup" && !errors.Is(err, cluster.ErrNotReady) || name != "Backup" && got != 27 {
						t.Errorf("%s = %d, %v", name, got, err)
					}
				}
				if _, err := node.ReadWithin(testcluster.Within(t, time.Second), time.Hour); !errors.Is(err, cluster.ErrNoLeader) {
					t.Errorf("ReadWithin: %v, want ErrNoLeader", err)
				}
				if s := node.Status(); s.Ready || !s.ServesStoredState {
					t.Errorf("status without a quorum: %+v", s)
				}
				want := 24
				for event, err := range cluster.NewRef[int](node, storedCount).Watch(testcluster.Within(t, time.Minute), cluster.EveryChange(), cluster.Since(node.Tree().Revision()-3)) {
					if err == nil && event.Synced && event.Value == want {
						continue
					}
					if want++; err != nil || event.Value != want {
						t.Fatalf("the watch yields %d, %v; want %d", event.Value, err, want)
					}
					if want == 28 {
						break
					}
					if want == 27 {
						v.Start("b")
						countUp(v, 1)
					}
				}
				if err := node.WaitReady(t.Context()); err != nil || node.Status().ServesStoredState {
					t.Errorf("with a quorum: %v, %+v", err, node.Status())
				}
				time.Sleep(2 * time.Second)
				v.StopAll()
				wantCount(t, v.Start("a"), 28)
			})
		})
	}
}

func TestStoredStateOmitsAnUncommittedTail(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		countUp(v, 5)
		time.Sleep(1100 * time.Millisecond)
		leader := v.Leader()
		before, _ := v.Disk(leader).Logs.LastIndex()
		others := strings.Split(strings.Replace("abc", leader, "", 1), "")
		v.Kill(others[0])
		v.Kill(others[1])
		_, err := v.Nodes[leader].Apply(testcluster.Within(t, 3*time.Second), cluster.Add(storedCount, 100))
		if last, _ := v.Disk(leader).Logs.LastIndex(); err == nil || last == before {
			t.Fatalf("the write left no uncommitted entry: %v", err)
		}
		v.Kill(leader)
		v.StopAll()
		wantCount(t, v.Start(leader), 5)
		v.StopAll()
		v.Start(others[0])
		v.Start(others[1])
		countUp(v, 1)
		v.Start(leader)
		v.Converged()
		wantCount(t, v.Nodes[leader], 6)
	})
}

func TestStoredStateNeedsAMarkOfTheSameLog(t *testing.T) {
	tier.Long(t)
	var foreign []byte
	for range 2 { // the two clusters have the same members and writes
		root := t.TempDir()
		path := filepath.Join(root, "a", datadir.CommitFile)
		testcluster.Run(t, 3, inDirs(root, nil, false), func(t *testing.T, v *testcluster.Virtual) {
			countUp(v, 3)
			time.Sleep(2 * time.Second)
			old, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			countUp(v, 3)
			v.StopAll()
			checkNotReady(t, v.Start("a"))
			v.StopAll()
			v.Tune = inDirs(root, nil, true) // an operator turns the option on during the outage
			wantCount(t, v.Start("a"), 6)
			restartWith := func(mark []byte) *cluster.Node {
				v.StopAll()
				if err := os.WriteFile(path, mark, 0o600); err != nil {
					t.Fatal(err)
				}
				return v.Start("a")
			}
			wantCount(t, restartWith(old), 3) // as an earlier release leaves it
			next, beyond := append([]byte(nil), old...), append([]byte(nil), old...)
			next[7]++
			beyond[0]++
			for _, mark := range [][]byte{foreign, old[:20], next, beyond} {
				checkNotReady(t, restartWith(mark))
			}
			foreign = old
		})
	}
}

func TestStoredStateIsLostWithTheDisk(t *testing.T) {
	testcluster.Run(t, 3, serveWithoutQuorum, func(t *testing.T, v *testcluster.Virtual) {
		countUp(v, 3)
		v.StopAll()
		delete(v.Disks, "a")
		checkNotReady(t, v.Start("a"))
		v.Start("b")
		v.Start("c")
		countUp(v, 1)
		v.StopAll()
		wantCount(t, v.Start("a"), 4)
	})
}
