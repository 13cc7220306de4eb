package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

const (
	address         = "anna@example.org"
	erasureDeadline = 2 * time.Hour
)

// erasureCluster is a cluster with data directories, in which an address is stored and removed.
type erasureCluster struct {
	*testcluster.Virtual
	t   *testing.T
	dir func(id string) string
	// free is the free disk space of every member.
	free atomic.Uint64
	// written counts the calls of write.
	written int
}

// runErasure runs a test with each log store. Apart from tune, only the timeouts differ from the defaults, to save real time.
func runErasure(t *testing.T, members int, tune func(*cluster.Config), test func(*testing.T, *erasureCluster)) {
	for name, backend := range map[string]*cluster.Storage{"bolt": nil, "wal": wal.Storage} {
		t.Run(name, func(t *testing.T) {
			scenarios.SkipIfUnsupported(t, backend)
			onDisk, dir := scenarios.OnDisk(t)
			c := &erasureCluster{dir: dir}
			c.free.Store(1 << 40)
			testcluster.Run(t, members, func(cfg *cluster.Config) {
				onDisk(cfg)
				cfg.Storage, cfg.HeartbeatTimeout, cfg.ElectionTimeout = backend, 5*time.Second, 5*time.Second
				scenarios.MeasureDiskBy(cfg, c.free.Load)
				if tune != nil {
					tune(cfg)
				}
			}, func(t *testing.T, v *testcluster.Virtual) {
				c.Virtual, c.t = v, t
				test(t, c)
			})
		})
	}
}

// filesWithAddress searches the bytes of all files in dir.
func filesWithAddress(t *testing.T, dir string) (found []string) {
	t.Helper()
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		var content []byte
		if err == nil && !entry.IsDir() {
			content, err = os.ReadFile(path)
		}
		if bytes.Contains(content, []byte(address)) {
			found = append(found, path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return found
}

func (c *erasureCluster) write() {
	c.t.Helper()
	c.written++
	c.Set(c.Leader(), c.written)
}

// store writes the address in several sizes and roles.
func (c *erasureCluster) store() {
	c.t.Helper()
	c.write()
	c.MustApply(c.Leader(), cluster.Set(tree.Path{"users", "7", "mail"}, address))
	c.MustApply(c.Leader(), cluster.Set(tree.Path{"users", "7", "letter"}, strings.Repeat(address, 2000)))
	c.MustApply(c.Leader(), cluster.OnLeave(tree.Path{"users", "7", "letter"}, cluster.Delete(tree.Path{"index", address})))
	c.write()
}

// remove removes the address, and returns the revision of that change.
func (c *erasureCluster) remove() uint64 {
	c.t.Helper()
	c.MustApply(c.Leader(), cluster.Remove(tree.Path{"users", "7"}))
	revision := c.Nodes[c.Leader()].Tree().Revision()
	for id := range c.Nodes {
		if len(filesWithAddress(c.t, c.dir(id))) == 0 {
			c.t.Fatalf("the search does not find the address on %s before the erasure", id)
		}
	}
	return revision
}

func (c *erasureCluster) compact(revision uint64) {
	c.t.Helper()
	err := c.Nodes[c.Leader()].CompactHistory(testcluster.Within(c.t, time.Minute), revision)
	if err != nil {
		c.t.Fatal(err)
	}
}

// crash restarts a member from the files that it has while it runs.
func (c *erasureCluster) crash(id string) {
	c.t.Helper()
	synctest.Wait()
	copied := crashCopy(c.t, c.dir(id))
	c.Kill(id)
	time.Sleep(time.Minute)
	err := errors.Join(os.RemoveAll(c.dir(id)), os.Rename(copied, c.dir(id)))
	if err != nil {
		c.t.Fatal(err)
	}
	c.Start(id)
}

// expectErased checks the files of the running members, and that each still has every write after a crash.
func (c *erasureCluster) expectErased() {
	c.t.Helper()
	synctest.Wait()
	for id := range c.Nodes {
		found := filesWithAddress(c.t, c.dir(id))
		if len(found) > 0 {
			c.t.Errorf("the address is still in %v", found)
		}
		snapshots, err := os.ReadDir(filepath.Join(c.dir(id), "snapshots"))
		if len(snapshots) != 2 {
			c.t.Errorf("%s has the snapshots %v, want two; error %v", id, snapshots, err)
		}
		// Without the newer snapshot, the older one and the log must be enough.
		copied := crashCopy(c.t, c.dir(id))
		saved := scenarios.Must(storage.SavedSnapshots(copied))
		err = os.RemoveAll(filepath.Join(copied, "snapshots", saved[0].Name))
		if err != nil {
			c.t.Fatal(err)
		}
		inspected, err := cluster.Inspect(copied, c.ConfigOf(id).Storage, nil)
		if err != nil {
			c.t.Fatal(err)
		}
		numbers, _ := inspected.Tree.Get(tree.Path{"n"})
		if numbers.Len() != c.written || len(inspected.Damage) > 0 {
			c.t.Errorf("the files of %s have %d of %d writes; damage: %v", id, numbers.Len(), c.written, inspected.Damage)
		}
	}
}

func TestCompactedValueLeavesTheDisks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runErasure(t, tier.Pick(1, 3), nil, func(t *testing.T, c *erasureCluster) {
		c.store()
		for _, node := range c.Nodes {
			_ = scenarios.Inside(node).TakeSnapshot() // a follower may have applied nothing yet
		}
		// The longest wait is that for an erasure which has just begun, and then for another.
		c.compact(1)
		time.Sleep(time.Minute)
		c.compact(c.remove())
		time.Sleep(erasureDeadline)
		c.expectErased()
		for id := range maps.Clone(c.Nodes) {
			c.crash(id)
			c.write()
		}
		c.Converged()
	})
}

func TestExpiredValueLeavesTheDisksDespiteRestarts(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	age := tier.Pick(time.Hour, cluster.DefaultHistoryAge)
	for _, restartEvery := range []time.Duration{10 * time.Minute, 100 * time.Hour} {
		t.Run(restartEvery.String(), func(t *testing.T) {
			runErasure(t, 1, func(cfg *cluster.Config) { cfg.HistoryAge = age }, func(t *testing.T, c *erasureCluster) {
				c.store()
				revision, removed := c.remove(), time.Now()
				wait := func(d time.Duration) {
					for time.Since(removed)+restartEvery+time.Minute < d {
						time.Sleep(restartEvery)
						c.crash("a")
					}
					time.Sleep(d - time.Since(removed))
				}
				wait(age - time.Minute)
				_, err := c.Nodes["a"].TreeAt(t.Context(), revision-1)
				if err != nil {
					t.Errorf("before the end of HistoryAge: %v", err)
				}
				wait(age + erasureDeadline)
				c.expectErased()
				_, err = c.Nodes["a"].TreeAt(t.Context(), revision-1)
				if !errors.Is(err, cluster.ErrCompacted) {
					t.Errorf("reading the removed value: %v, want ErrCompacted", err)
				}
			})
		})
	}
}

// The cursor of a reaction holds the history, also if no change affects its query.
func TestIdleReactionDoesNotKeepAnExpiredValue(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const age = time.Minute
	runErasure(t, 1, func(cfg *cluster.Config) { cfg.HistoryAge = age }, func(t *testing.T, c *erasureCluster) {
		orders := tree.Subtree(tree.Path{"orders"})
		reaction := scenarios.Must(recipe.NewReaction(c.Nodes["a"], tree.Path{"mailer"}, orders, recipe.ReactionConfig{TTL: 10 * time.Minute}))
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error)
		go func() { ended <- reaction.OnLeader(ctx, func(context.Context, recipe.Change) error { return nil }) }()
		time.Sleep(time.Minute)
		c.store()
		c.remove()
		time.Sleep(age + erasureDeadline)
		c.expectErased()
		cancel()
		err := <-ended
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the reaction has ended with %v", err)
		}
	})
}

func TestErasureSurvivesCrashesAndFullDisks(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	for seed := range uint64(tier.Pick(1, 10)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			runErasure(t, tier.Pick(1, 3), nil, func(t *testing.T, c *erasureCluster) {
				random := rand.New(rand.NewPCG(seed, 0))
				c.store()
				c.compact(c.remove())
				deadline := time.Now().Add(erasureDeadline)
				for time.Until(deadline) > time.Hour {
					time.Sleep(time.Duration(random.IntN(300)) * time.Second)
					c.crash(c.Peers[random.IntN(len(c.Peers))].ID)
					if random.IntN(3) == 0 {
						c.free.Store(uint64(random.IntN(cluster.DefaultDiskFull)))
						time.Sleep(time.Duration(random.IntN(900)) * time.Second)
						c.free.Store(1 << 40)
						time.Sleep(time.Minute)
					}
					c.write()
				}
				time.Sleep(time.Until(deadline))
				c.expectErased()
			})
		})
	}
}

func TestMemberThatWasDownErasesSoonAfterItsStart(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runErasure(t, 3, nil, func(t *testing.T, c *erasureCluster) {
		c.store()
		c.Converged()
		c.Stop("c")
		c.compact(c.remove())
		time.Sleep(45 * time.Minute)
		c.Start("c")
		time.Sleep(10 * time.Minute)
		c.expectErased()
	})
}

// Such a follower applies no entry after its start.
func TestRestartedFollowerOfAnIdleClusterErases(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	// A low SnapshotAge shortens the erasure to a minute.
	runErasure(t, 3, func(cfg *cluster.Config) { cfg.SnapshotAge = 2 * time.Minute }, func(t *testing.T, c *erasureCluster) {
		c.store()
		c.compact(c.remove())
		time.Sleep(45 * time.Second)
		follower := "a"
		if c.Leader() == follower {
			follower = "b"
		}
		c.Stop(follower)
		c.Start(follower)
		time.Sleep(time.Minute)
		c.expectErased()
		c.crash(follower)
		c.write()
		c.Converged()
	})
}

func TestErasureDeletesTheDataOfADivergence(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runErasure(t, 1, nil, func(t *testing.T, c *erasureCluster) {
		c.store()
		synctest.Wait()
		err := os.Rename(crashCopy(t, c.dir("a")), filepath.Join(c.dir("a"), "diverged.former"))
		if err != nil {
			t.Fatal(err)
		}
		c.compact(c.remove())
		time.Sleep(35 * time.Minute)
		c.expectErased()
	})
}

func TestIdleMemberErasesOnlyOnce(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	runErasure(t, 1, nil, func(t *testing.T, c *erasureCluster) {
		c.store()
		c.compact(c.remove())
		time.Sleep(35 * time.Minute)
		before := contentsOf(t, c.dir("a"))
		time.Sleep(tier.Pick(time.Hour, 12*time.Hour))
		if !maps.Equal(contentsOf(t, c.dir("a")), before) {
			t.Error("the files have changed although there was nothing to erase")
		}
		snapshot := c.Nodes["a"].Status().SnapshotIndex
		c.crash("a")
		time.Sleep(45 * time.Minute)
		if c.Nodes["a"].Status().SnapshotIndex != snapshot {
			t.Error("a restart has repeated the erasure")
		}
	})
}
