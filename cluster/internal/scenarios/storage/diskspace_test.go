package storage

import (
	"context"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// fillable simulates disks below the floor on the members that fills selects, while the flag is set.
func fillable(fills func(id string) bool) (tune func(*cluster.Config), full *atomic.Bool) {
	full = new(atomic.Bool)
	return func(cfg *cluster.Config) {
		scenarios.MeasureDiskBy(cfg, func() uint64 {
			if full.Load() && fills(cfg.ID) {
				return cluster.DefaultDiskFull/2 - 1
			}
			return 1 << 40
		})
	}, full
}

func TestLeaderWithFullDiskStepsDownUntilSpaceIsFreed(t *testing.T) {
	tune, full := fillable(func(id string) bool { return id == "a" })
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("a", 1)
		a := v.Nodes["a"]
		before := a.Tree().Revision()
		full.Store(true)
		time.Sleep(2 * time.Second)
		v.Set("b", 2)
		time.Sleep(time.Minute)
		status := a.Status()
		if status.Role != cluster.RoleFollower || status.Ready || status.Revision != before {
			t.Errorf("with a full disk after revision %d: %+v", before, status)
		}
		scenarios.MustContain(t, status.NotReady, diskFaults["a disk that fills up"])
		if _, err := a.Set(testcluster.Within(t, time.Second), tree.Path{"n"}, 3); !errors.Is(err, cluster.ErrBusy) {
			t.Errorf("a write there: %v, want ErrBusy", err)
		}
		full.Store(false)
		time.Sleep(2 * time.Second)
		v.Set("a", 4)
		v.Converged()
	})
}

// Whether there is a leader in the meantime depends on which member detects its full disk first.
func TestClusterWithFullDisksResumesWhenSpaceIsFreed(t *testing.T) {
	for _, size := range []int{1, 3} {
		tune, full := fillable(func(string) bool { return true })
		testcluster.Run(t, size, tune, func(t *testing.T, v *testcluster.Virtual) {
			v.Set(v.Leader(), 1)
			full.Store(true)
			time.Sleep(time.Minute)
			for id, node := range v.Nodes {
				if _, err := node.Set(testcluster.Within(t, time.Second), tree.Path{"n"}, 0); !errors.Is(err, cluster.ErrBusy) {
					t.Errorf("a write on %s of %d: %v, want ErrBusy", id, size, err)
				}
			}
			full.Store(false)
			time.Sleep(5 * time.Second)
			v.Set("a", 2)
			v.Converged()
		})
	}
}

func TestFullLeaderHandsOverToNoMemberThatIsFull(t *testing.T) {
	tune, full := fillable(func(id string) bool { return id == "a" || id == "b" })
	testcluster.Run(t, 5, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		for _, slower := range []string{"c", "d", "e"} {
			v.Net.Delay(slower, "a", 5*time.Millisecond)
		}
		time.Sleep(time.Minute)
		full.Store(true)
		time.Sleep(2 * time.Second)
		if _, err := v.Nodes["c"].Set(testcluster.Within(t, 10*time.Second), tree.Path{"n"}, 1); err != nil {
			t.Error(err)
		}
		if leader, _ := v.Nodes["c"].Leader(); leader == "a" || leader == "b" {
			t.Errorf("%s leads with a full disk", leader)
		}
	})
}

func TestFullVoterIsNoPartOfAMajorityAndIsReplaced(t *testing.T) {
	tune, full := fillable(func(id string) bool { return id == "c" })
	testcluster.Run(t, 3, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg); cfg.ReplaceAfter = 15 * time.Second }, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Joined("d")
		full.Store(true)
		time.Sleep(2 * time.Second)
		if err := v.Nodes["a"].RemoveMember(testcluster.Within(t, 5*time.Second), "b"); !errors.Is(err, cluster.ErrMajority) {
			t.Errorf("without b: %v, want ErrMajority", err)
		}
		time.Sleep(time.Minute)
		full.Store(false)
		v.AwaitMembers("a* b* c d*")
	})
}

func TestDeletedDataDirsStopWritesButAllowABackup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	if datadir.OpenFilesArePinned {
		t.Skip("this system does not delete an open file")
	}
	useDirs, dir := scenarios.OnDisk(t)
	testcluster.Run(t, 3, useDirs, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		v.Converged() // the write needs only a quorum, and a member that has never caught up refuses a backup
		if err := os.RemoveAll(dir("")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(2 * time.Second)
		for id, node := range v.Nodes {
			if _, err := node.Set(testcluster.Within(t, time.Second), tree.Path{"n"}, 2); !errors.Is(err, cluster.ErrBusy) {
				t.Errorf("a write on %s: %v, want ErrBusy", id, err)
			}
			scenarios.MustContain(t, node.Status().NotReady, diskFaults["a log that is removed while it is open"])
			if backup, err := node.BackupLocal(t.Context(), io.Discard); err != nil {
				t.Errorf("a backup of %s: %v", id, err)
			} else if backup.Tree.Revision() != 1 {
				t.Errorf("a backup of %s has revision %d, want 1", id, backup.Tree.Revision())
			}
		}
	})
}

func TestSnapshotLeavesDiskSpaceForTheLog(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	useDirs, dir := scenarios.OnDisk(t)
	var free atomic.Uint64
	free.Store(1 << 40)
	tune := func(cfg *cluster.Config) {
		useDirs(cfg)
		cfg.SnapshotAge = 10 * time.Second
		scenarios.MeasureDiskBy(cfg, free.Load)
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		for _, key := range []string{"x", "y", "z"} {
			if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{key}, strings.Repeat(key, 1<<20)); err != nil {
				t.Fatal(err)
			}
		}
		free.Store(cluster.DefaultDiskFull*3/4 + 1<<20)
		time.Sleep(12500 * time.Millisecond)
		if left, _ := filepath.Glob(filepath.Join(dir("a"), "snapshots", "*")); len(left) > 0 {
			t.Errorf("with room for a third of one there are %q", left)
		}
		if _, err := v.Nodes["a"].Remove(testcluster.Within(t, time.Minute), tree.Path{"x"}); err != nil {
			t.Error(err)
		}
		free.Store(1 << 40)
		// The shortage has dropped the history, so an erasure has asked for snapshots too, and the pause after each failure has doubled.
		time.Sleep(31 * time.Second)
		if v.Nodes["a"].Status().SnapshotIndex == 0 {
			t.Error("with room none is taken")
		}
	})
}

func TestProducersNeedAQuorumWithDiskSpace(t *testing.T) {
	for _, c := range []struct {
		full, down string
		want       error
	}{
		{"a", "", nil}, {"b", "", nil}, {"ab", "", cluster.ErrBusy}, {"bc", "", cluster.ErrBusy}, {"b", "c", cluster.ErrBusy}, {"", "c", nil},
	} {
		var full atomic.Bool
		tune := func(cfg *cluster.Config) {
			scenarios.MeasureDiskBy(cfg, func() uint64 {
				if full.Load() && strings.Contains(c.full, cfg.ID) {
					return cluster.DefaultDiskFull - 1
				}
				return cluster.DefaultDiskFull
			})
		}
		testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("a")
			v.Set("a", 1)
			if c.down != "" {
				v.Stop(c.down)
			}
			full.Store(true)
			time.Sleep(3 * time.Second)
			b, ctx := v.Nodes["b"], testcluster.Within(t, time.Minute)
			if _, err := b.Set(ctx, tree.Path{"n", "1"}, 2); !errors.Is(err, c.want) || errors.Is(err, cluster.ErrQuota) {
				t.Errorf("%+v: a write got %v", c, err)
			}
			if _, err := b.Remove(ctx, tree.Path{"n"}); err != nil || !b.Status().Ready {
				t.Errorf("%+v: a removal got %v, with the status %+v", c, err, b.Status())
			}
			full.Store(false)
			time.Sleep(2 * time.Second)
			v.Set("b", 3)
		})
	}
}

// Such a member cannot store the entry that raises the feature level, without which it is not ready.
func TestNewClusterOnAFullDiskSaysSoAndStartsOnceThereIsSpace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var free atomic.Uint64
		free.Store(1 << 20)
		v := testcluster.New(t, 1, func(cfg *cluster.Config) { scenarios.MeasureDiskBy(cfg, free.Load) })
		defer v.StopAll()
		v.Disk("a").SetFlush(2 * time.Millisecond) // otherwise the raise can precede the first check of the disk
		node := v.Start("a")
		err := node.WaitReady(testcluster.Within(t, time.Minute))
		if !errors.Is(err, cluster.ErrNotReady) || !strings.Contains(err.Error(), "disk is full") {
			t.Errorf("WaitReady returns %v, want ErrNotReady and the cause", err)
		}
		_, plain := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1)
		_, prepared := scenarios.Must(recipe.NewMutex(node, tree.Path{"lock"}, 0)).TryLock(testcluster.Within(t, time.Minute))
		for _, err := range []error{plain, prepared} {
			if !errors.Is(err, cluster.ErrBusy) || !strings.Contains(err.Error(), "disk is full") {
				t.Errorf("a write returns %v, want ErrBusy and the cause", err)
			}
		}

		free.Store(1 << 40)
		err = node.WaitReady(testcluster.Within(t, 10*time.Second))
		if err != nil {
			t.Fatalf("with space, WaitReady returns %v", err)
		}
		v.MustApply("a", cluster.Set(tree.Path{"n"}, 1))
	})
}

func TestLockOutlastsADiskThatFillsDuringTheStart(t *testing.T) {
	for _, want := range []error{nil, cluster.ErrClosed} {
		synctest.Test(t, func(t *testing.T) {
			var full atomic.Bool
			v := testcluster.New(t, 3, func(cfg *cluster.Config) {
				scenarios.MeasureDiskBy(cfg, func() uint64 {
					if cfg.ID == "a" && full.Load() {
						return 1 << 20
					}
					return 1 << 40
				})
			})
			defer v.StopAll()
			mutex := scenarios.Must(recipe.NewMutex(v.Start("a"), tree.Path{"lock"}, 0))
			result := make(chan error, 1)
			go func() {
				ctx := testcluster.Within(t, time.Hour)
				held, err := mutex.Lock(ctx)
				if err == nil {
					err = held.Unlock(ctx)
				}
				result <- err
			}()
			synctest.Wait()
			full.Store(true)
			time.Sleep(1100 * time.Millisecond) // until a has measured its disk
			v.Start("b")
			v.Start("c")
			time.Sleep(time.Minute)
			if want == nil {
				full.Store(false)
			} else {
				v.Stop("a")
			}
			err := <-result
			if !errors.Is(err, want) {
				t.Errorf("Lock returns %v, want %v", err, want)
			}
		})
	}
}

func TestOutcomeOfAWriteThatFullDisksRejected(t *testing.T) {
	var free atomic.Uint64
	free.Store(1 << 40)
	testcluster.Run(t, 3, func(cfg *cluster.Config) { scenarios.MeasureDiskBy(cfg, free.Load) }, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("b", 1)
		free.Store(cluster.DefaultDiskFull - 1)
		time.Sleep(3 * time.Second) // the leader learns of the full disks
		v.DelayAll(20 * time.Millisecond)
		_, err := v.Nodes["b"].Set(testcluster.Within(t, 10*time.Millisecond), tree.Path{"n", "1"}, 2)
		unknown, ok := errors.AsType[*cluster.UnknownOutcome](err)
		if !ok {
			t.Fatalf("%v, want an unknown outcome", err)
		}
		_, err = v.Nodes["b"].Outcome(testcluster.Within(t, time.Minute), unknown.ID)
		if !errors.Is(err, cluster.ErrBusy) || !errors.Is(err, cluster.ErrQuota) || web.StatusOf(err) != http.StatusInsufficientStorage {
			t.Fatalf("%v with status %d, want ErrBusy, ErrQuota and 507", err, web.StatusOf(err))
		}
		scenarios.MustContain(t, err, []string{"the disk is full"})
		if _, err := v.Nodes["c"].Outcome(testcluster.Within(t, time.Minute), unknown.ID); !errors.Is(err, cluster.ErrGivenUp) {
			t.Errorf("on another node: %v, want ErrGivenUp", err)
		}
	})
}

func TestTraceOfAWriteThatFullDisksRejected(t *testing.T) {
	var free atomic.Uint64
	var last atomic.Pointer[cluster.WriteTrace]
	free.Store(1 << 40)
	tune := func(cfg *cluster.Config) {
		scenarios.MeasureDiskBy(cfg, free.Load)
		cfg.Trace = func(_ context.Context, trace cluster.WriteTrace) { last.Store(&trace) }
	}
	testcluster.Run(t, 1, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.Set("a", 1)
		free.Store(cluster.DefaultDiskFull - 1)
		time.Sleep(3 * time.Second) // the leader learns of the full disk
		_, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n", "1"}, 2)
		if traced := last.Load().Err; !errors.Is(err, cluster.ErrBusy) || !errors.Is(traced, cluster.ErrBusy) {
			t.Errorf("the write got %v and its trace %v, want ErrBusy for both", err, traced)
		}
	})
}

func TestRemovalOnAFullDiskCausesASnapshot(t *testing.T) {
	var free atomic.Uint64
	free.Store(1 << 40)
	testcluster.Run(t, 1, func(cfg *cluster.Config) { scenarios.MeasureDiskBy(cfg, free.Load) }, func(t *testing.T, v *testcluster.Virtual) {
		a, ctx := v.Nodes["a"], testcluster.Within(t, time.Minute)
		_, err := a.Set(ctx, tree.Path{"large"}, []string{strings.Repeat("x", 1<<20), strings.Repeat("y", 1<<20)})
		free.Store(cluster.DefaultDiskFull - 1)
		if time.Sleep(5 * time.Second); err != nil || a.Status().SnapshotIndex != 0 {
			t.Fatalf("before the removal: error %v, status %+v", err, a.Status())
		}
		_, err = a.Remove(ctx, tree.Path{"large"})
		if time.Sleep(1500 * time.Millisecond); err != nil || a.Status().SnapshotIndex == 0 {
			t.Errorf("after the removal: error %v, status %+v", err, a.Status())
		}
	})
}
