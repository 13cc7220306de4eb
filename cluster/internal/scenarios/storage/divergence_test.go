package storage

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
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// alter makes one node's state diverge, and then writes so that the members compare their states.
func alter(v *testcluster.Virtual, id string) {
	v.T.Helper()
	v.MustBeAt(uint64(protocol.KnownLevel))
	synctest.Wait()
	scenarios.Inside(v.Nodes[id]).Alter(protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil))
	if _, err := v.Nodes[id].Set(testcluster.Within(v.T, time.Minute), tree.Path{"n"}, 1); err != nil {
		v.T.Fatal(err)
	}
}

// mustDiverge waits until a node has stopped because it diverged.
func mustDiverge(v *testcluster.Virtual, id string) {
	v.T.Helper()
	select {
	case <-v.Nodes[id].Done():
	case <-time.After(25 * time.Second):
		v.T.Fatalf("%s has not stopped after two checkpoints", id)
	}
	if err := v.Nodes[id].Err(); !errors.Is(err, cluster.ErrDiverged) {
		v.T.Errorf("%s has stopped with %v", id, err)
	}
	delete(v.Nodes, id)
}

func TestOnlyTheDivergedMemberStops(t *testing.T) {
	for name, which := range map[string]func(*testcluster.Virtual) string{"a follower": (*testcluster.Virtual).Follower, "the leader": (*testcluster.Virtual).Leader} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				id := which(v)
				alter(v, id)
				mustDiverge(v, id)
				if _, err := v.Nodes[v.Leader()].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 2); err != nil {
					t.Error(err)
				}
				time.Sleep(time.Minute)
				v.Converged()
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
			testcluster.Run(t, 3, often, func(t *testing.T, v *testcluster.Virtual) {
				random := rand.New(rand.NewPCG(seed, 0))
				v.Stop("b")
				v.Releases = map[string]protocol.Level{"b": protocol.MinLevel}
				v.Start("b")
				// Only a cluster with data waits for an unreachable member before it raises its level.
				if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"first"}, 1); err != nil {
					t.Fatal(err)
				}
				v.MustBeAt(uint64(protocol.MinLevel))
				for round := range tier.Pick(16, 60) {
					if round == 10 {
						v.Upgrade("b")
					}
					id := v.Peers[random.IntN(3)].ID
					switch random.IntN(3) {
					case 0:
						v.Net.Isolate(id)
					case 1:
						v.Stop(id)
						v.Start(id)
					}
					for i := range 20 {
						// Some writes fail because their node is partitioned.
						ctx, cancel := context.WithTimeout(t.Context(), time.Second)
						_, _ = v.Nodes[v.Peers[random.IntN(3)].ID].Apply(ctx, cluster.Set(tree.Path{"n", fmt.Sprint(i % 5)}, round), cluster.Expire(cluster.Written, time.Minute))
						cancel()
					}
					v.Net.HealAll()
					time.Sleep(time.Duration(random.IntN(8000)) * time.Millisecond)
				}
				time.Sleep(time.Minute) // the lease expires
				scenarios.AwaitIdle()
				v.Converged()
				for id, node := range v.Nodes {
					if err := node.Err(); err != nil || !scenarios.Inside(node).Compared() {
						t.Errorf("%s has compared its state: %v; it has stopped with %v", id, scenarios.Inside(node).Compared(), err)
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
	testcluster.Run(t, 2, func(cfg *cluster.Config) { cfg.Logger = shared }, func(t *testing.T, v *testcluster.Virtual) {
		alter(v, "a")
		time.Sleep(time.Minute)
		for id, node := range v.Nodes {
			if err := node.Err(); err != nil {
				t.Errorf("%s has stopped: %v", id, err)
			}
		}
		v.StopAll()
		if !strings.Contains(log.String(), "no quorum agrees") {
			t.Errorf("the log says %q", log.String())
		}
	})
}

// TestClusterAtRestWritesNothing matters because occasional entries would each trigger a snapshot.
func TestClusterAtRestWritesNothing(t *testing.T) {
	for _, members := range []int{1, 3} {
		testcluster.Run(t, members, nil, func(t *testing.T, v *testcluster.Virtual) {
			if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
				t.Fatal(err)
			}
			scenarios.AwaitIdle()
			before := v.Nodes["a"].Status().CommitIndex
			rest := tier.Pick(2*time.Minute, 10*time.Minute)
			time.Sleep(rest)
			if after := v.Nodes["a"].Status().CommitIndex; after != before {
				t.Errorf("%d members: %d entries in %v", members, after-before, rest)
			}
		})
	}
}

// TestDivergedMemberRequiresRejoin checks that after Rejoin the member takes the others'
// state, because its own snapshot is wrong too. It keeps the dump, and starts once a majority of
// the others responds.
func TestDivergedMemberRequiresRejoin(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dir := t.TempDir()
	withDir := func(cfg *cluster.Config) {
		if cfg.ID == "c" {
			cfg.Dir, cfg.Tune, cfg.SnapshotEntries = dir, nil, 1
		}
	}
	testcluster.Run(t, 3, withDir, func(t *testing.T, v *testcluster.Virtual) {
		if err := cluster.Rejoin(dir); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("before it has diverged: %v", err)
		}
		alter(v, "c")
		altered := v.Nodes["c"].Status()
		mustDiverge(v, "c")
		if _, err := v.Open("c"); !errors.Is(err, cluster.ErrDiverged) {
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
		v.Net.Isolate("c")
		if _, err := v.OpenWithin("c", time.Minute); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("begins without the others: %v", err)
		}
		v.Net.HealAll()
		v.Start("c")
		if _, err := v.Nodes["c"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 2); err != nil {
			t.Error(err)
		}
		time.Sleep(time.Minute)
		v.Converged()
		elsewhere := cluster.Config{ID: "c", Peers: v.Peers, Dir: second, Network: v.Net.Host("x"), Listen: "x:7000"}
		if _, err := cluster.Open(testcluster.Within(t, time.Minute), elsewhere); !errors.Is(err, cluster.ErrExists) || !strings.Contains(err.Error(), "c:7000") {
			t.Errorf("while it runs, a copy of it rejoins: %v", err)
		}
		v.Stop("c")
		v.Start("c")
		v.Converged()
	})
}
