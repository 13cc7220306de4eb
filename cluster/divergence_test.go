package cluster_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/tier"
)

// alter makes one node's state diverge, and then writes so that the members compare their states.
func (v *virtual) alter(id string) {
	v.t.Helper()
	v.mustBeAt(uint64(fsm.KnownLevel))
	synctest.Wait()
	v.nodes[id].Alter(fsm.AppendCommand(nil, fsm.KindOpenSession, fsm.Header{}, nil))
	if _, err := v.nodes[id].Set(within(v.t, time.Minute), path("n"), 1); err != nil {
		v.t.Fatal(err)
	}
}

// awaitIdle waits until an idle cluster has made its last checkpoint.
func awaitIdle() {
	time.Sleep(time.Minute)
	synctest.Wait()
}

// mustDiverge waits until a node has stopped because it diverged.
func (v *virtual) mustDiverge(id string) {
	v.t.Helper()
	select {
	case <-v.nodes[id].Done():
	case <-time.After(25 * time.Second):
		v.t.Fatalf("%s has not stopped after two checkpoints", id)
	}
	if err := v.nodes[id].Err(); !errors.Is(err, cluster.ErrDiverged) {
		v.t.Errorf("%s has stopped with %v", id, err)
	}
	delete(v.nodes, id)
}

func TestOnlyTheDivergedMemberStops(t *testing.T) {
	for name, which := range map[string]func(*virtual) string{"a follower": (*virtual).follower, "the leader": (*virtual).leader} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
				id := which(v)
				v.alter(id)
				v.mustDiverge(id)
				if _, err := v.nodes[v.leader()].Set(within(t, time.Minute), path("n"), 2); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				v.converged()
			})
		})
	}
}

// TestNoFalseDivergence looks for false divergence across restarts, partitions,
// upgrades, leader changes and frequent snapshot installs.
func TestNoFalseDivergence(t *testing.T) {
	tier.Slow(t)
	for seed := range uint64(tier.Pick(1, 3)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			often := func(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 5, 1 }
			inVirtualTime(t, 3, often, func(t *testing.T, v *virtual) {
				random := rand.New(rand.NewPCG(seed, 0))
				v.stop("b")
				v.releases = map[string]fsm.Level{"b": 0}
				v.start("b")
				for round := range tier.Pick(16, 60) {
					if round == 10 {
						v.upgrade("b")
					}
					id := v.peers[random.IntN(3)].ID
					switch random.IntN(3) {
					case 0:
						v.net.Isolate(id)
					case 1:
						v.stop(id)
						v.start(id)
					}
					for i := range 20 {
						// Some writes fail because their node is partitioned.
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						_, _ = v.nodes[v.peers[random.IntN(3)].ID].Apply(ctx, cluster.Set(path("n", fmt.Sprint(i%5)), round), cluster.Expire(cluster.Written, time.Minute))
						cancel()
					}
					v.net.HealAll()
					time.Sleep(time.Duration(random.IntN(8000)) * time.Millisecond)
				}
				time.Sleep(time.Minute) // the lease expires
				awaitIdle()
				v.converged()
				for id, node := range v.nodes {
					if err := node.Err(); err != nil || !node.Compared() {
						t.Errorf("%s has compared its state: %v; it has stopped with %v", id, node.Compared(), err)
					}
				}
			})
		})
	}
}

// TestMembersContinueWhenNoQuorumAgrees also checks that the disagreement is logged.
func TestMembersContinueWhenNoQuorumAgrees(t *testing.T) {
	var log bytes.Buffer
	shared := hclog.New(&hclog.LoggerOptions{Output: &log, Level: hclog.Error})
	inVirtualTime(t, 2, func(cfg *cluster.Config) { cfg.Logger = shared }, func(t *testing.T, v *virtual) {
		v.alter("a")
		time.Sleep(time.Minute)
		for id, node := range v.nodes {
			if err := node.Err(); err != nil {
				t.Errorf("%s has stopped: %v", id, err)
			}
		}
		v.stopAll()
		if !strings.Contains(log.String(), "no quorum agrees") {
			t.Errorf("the log says %q", log.String())
		}
	})
}

// TestClusterAtRestWritesNothing matters because occasional entries would each trigger a snapshot.
func TestClusterAtRestWritesNothing(t *testing.T) {
	for _, members := range []int{1, 3} {
		inVirtualTime(t, members, nil, func(t *testing.T, v *virtual) {
			if _, err := v.nodes["a"].Set(within(t, time.Minute), path("n"), 1); err != nil {
				t.Fatal(err)
			}
			awaitIdle()
			before := v.nodes["a"].Status().CommitIndex
			rest := tier.Pick(2*time.Minute, 10*time.Minute)
			time.Sleep(rest)
			if after := v.nodes["a"].Status().CommitIndex; after != before {
				t.Errorf("%d members: %d entries in %v", members, after-before, rest)
			}
		})
	}
}

// TestDivergedMemberRequiresRejoin checks that after Rejoin the member takes the others'
// state, because its own snapshot is wrong too. It keeps the dump, and starts once a majority of
// the others responds.
func TestDivergedMemberRequiresRejoin(t *testing.T) {
	dir := t.TempDir()
	withDir := func(cfg *cluster.Config) {
		if cfg.ID == "c" {
			cfg.Dir, cfg.Tune, cfg.SnapshotEntries = dir, nil, 1
		}
	}
	inVirtualTime(t, 3, withDir, func(t *testing.T, v *virtual) {
		if err := cluster.Rejoin(dir); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("before it has diverged: %v", err)
		}
		v.alter("c")
		altered := v.nodes["c"].Status()
		v.mustDiverge("c")
		if _, err := v.open("c"); !errors.Is(err, cluster.ErrDiverged) {
			t.Errorf("opened again: %v", err)
		}
		second := t.TempDir()
		if err := errors.Join(os.CopyFS(second, os.DirFS(dir)), cluster.Rejoin(dir), cluster.Rejoin(second)); err != nil {
			t.Fatal(err)
		}
		had, err := cluster.Inspect(filepath.Join(dir, "diverged.former"), nil, nil)
		if err != nil || len(had.Damage) > 0 || had.ID != "c" || len(had.Snapshots) == 0 || had.Tree.Digest() != altered.Digest {
			t.Errorf("kept is %+v, with error %v", had, err)
		}
		file, err := os.Open(filepath.Join(dir, "diverged.former", "state.bin"))
		if err != nil {
			t.Fatal(err)
		}
		defer file.Close()
		if kept, err := fsm.VerifySnapshot(file, nil); err != nil || kept.Tree.Digest() != altered.Digest {
			t.Errorf("kept is revision %d, with error %v", kept.Tree.Revision(), err)
		}
		v.net.Isolate("c")
		if _, err := v.openWithin("c", time.Minute); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("begins without the others: %v", err)
		}
		v.net.HealAll()
		v.start("c")
		if _, err := v.nodes["c"].Set(within(t, time.Minute), path("n"), 2); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		v.converged()
		elsewhere := cluster.Config{ID: "c", Peers: v.peers, Dir: second, Network: v.net.Host("x"), Listen: "x:7000"}
		if _, err := cluster.Open(within(t, time.Minute), elsewhere); !errors.Is(err, cluster.ErrExists) || !strings.Contains(err.Error(), "c:7000") {
			t.Errorf("while it runs, a copy of it rejoins: %v", err)
		}
		v.stop("c")
		v.start("c")
		v.converged()
	})
}
