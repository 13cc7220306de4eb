package startup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// writeNumbered writes n items below key, one revision each.
func writeNumbered(t testing.TB, node *cluster.Node, key string, n int) {
	t.Helper()
	for i := range n {
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{key, fmt.Sprint(i)}, i); err != nil {
			t.Fatal(err)
		}
	}
}

func childCount(state *tree.Tree, key string) int {
	item, _ := state.Get(tree.Path{key})
	return item.Len()
}

// sharedIdentity returns the identity of the open nodes, which must all be ready and have the same.
func sharedIdentity(v *testcluster.Virtual) (identity string) {
	v.T.Helper()
	for id, node := range v.Nodes {
		if err := node.WaitReady(testcluster.Within(v.T, time.Minute)); err != nil {
			v.T.Fatalf("%s: %v", id, err)
		}
		own := node.Status().Identity
		if own == "" || identity != "" && own != identity {
			v.T.Fatalf("%s has the identity %q, another node %q", id, own, identity)
		}
		identity = own
	}
	return identity
}

// startEmpty starts stopped nodes without their disks.
func startEmpty(v *testcluster.Virtual, ids ...string) {
	v.T.Helper()
	for _, id := range ids {
		delete(v.Disks, id)
		v.Start(id)
	}
}

// startAnew is like startEmpty, but calls Init for the first node, so that a quorum bootstraps.
func startAnew(v *testcluster.Virtual, ids ...string) {
	v.T.Helper()
	delete(v.Disks, ids[0])
	v.Init(ids[0])
	v.Start(ids[0])
	startEmpty(v, ids[1:]...)
}

// wantForeign checks that a node stops with ErrWrongIdentity, and serves nothing until then.
func wantForeign(t *testing.T, node *cluster.Node) {
	t.Helper()
	written := make(chan error)
	go func() {
		_, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"foreign"}, 1)
		written <- err
	}()
	if state, err := node.Read(testcluster.Within(t, time.Minute)); err == nil {
		t.Errorf("a linearizable read returned %d old and %d new items", childCount(state, "old"), childCount(state, "new"))
	}
	if err := <-written; err == nil {
		t.Error("a write was acknowledged")
	}
	if !errors.Is(node.Err(), cluster.ErrWrongIdentity) {
		t.Errorf("the node's error is %v, want ErrWrongIdentity", node.Err())
	}
	if n := childCount(node.Tree(), "new"); n > 0 {
		t.Errorf("the node has applied %d items of the other cluster", n)
	}
}

func TestMemberOfAnotherBootstrapStopsAndKeepsItsData(t *testing.T) {
	tier.Long(t)
	for name, c := range map[string]struct {
		// items is how many the new cluster writes, and elections how many more the old one has.
		items, elections int
		// running keeps the member running as the old leader. snapshot compacts the new cluster's log.
		running, snapshot bool
	}{
		"follower":                      {items: 40},
		"candidate with a newer log":    {items: 1, elections: 3},
		"the new cluster has no writes": {elections: 3},
		"old leader":                    {items: 40, elections: 3, running: true},
		"would receive a snapshot":      {items: 40, snapshot: true},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *testcluster.Virtual) {
				for range c.elections {
					leader := v.Leader()
					v.Stop(leader)
					v.Start(leader)
				}
				if c.running {
					v.LeadBy("a")
				}
				writeNumbered(t, v.Nodes["a"], "old", 20)
				old := v.Nodes["a"].Identity()
				v.Net.Isolate("a")
				a := v.Take("a")
				if !c.running {
					a.Close()
				}
				v.StopAll()
				startAnew(v, "b", "c")
				if sharedIdentity(v) == old {
					t.Fatal("the new cluster has the old identity")
				}
				leader := v.Nodes[v.Leader()]
				writeNumbered(t, leader, "new", c.items)
				if c.snapshot {
					if err := scenarios.Inside(leader).TakeSnapshot(); err != nil {
						t.Fatal(err)
					}
				}
				stored := func() string {
					last, _ := v.Disks["a"].Logs.LastIndex()
					snapshots := v.Disks["a"].Snapshots()
					return fmt.Sprintf("%d entries and %d snapshots", last, len(snapshots))
				}
				before, term := stored(), leader.Status().Term
				v.Net.HealAll()
				if !c.running {
					a = v.Start("a")
					v.Take("a")
				}
				defer a.Close()
				wantForeign(t, a)
				if after := stored(); after != before {
					t.Errorf("the member had %s, and now has %s", before, after)
				}
				if s := leader.Status(); s.Term != term || s.Role != cluster.RoleLeader || s.Items > c.items+1 {
					t.Errorf("the leader of term %d was disturbed: %+v", term, s)
				}
				a.Close()
				startEmpty(v, "a")
				sharedIdentity(v)
				v.Converged()
			})
		})
	}
}

func TestLeaderlessMajorityIgnoresAForeignCandidate(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 5, nil, func(t *testing.T, v *testcluster.Virtual) {
		writeNumbered(t, v.Nodes["a"], "old", 20)
		v.Converged()
		v.StopAll()
		startAnew(v, "c", "d", "e")
		identity := sharedIdentity(v)
		v.StopAll()
		// Two of five prove nothing to c, and c alone proves nothing to them.
		a, b, c := v.Start("a"), v.Start("b"), v.Start("c")
		time.Sleep(time.Minute)
		for _, node := range []*cluster.Node{a, b, c} {
			if s := node.Status(); s.Err != nil || s.Leader != "" {
				t.Fatalf("without a quorum of either cluster: %+v", s)
			}
		}
		defer v.Take("a").Close()
		defer v.Take("b").Close()
		v.Start("d")
		v.Start("e")
		wantForeign(t, a)
		wantForeign(t, b)
		if now := sharedIdentity(v); now != identity || c.Tree().Len() > 0 {
			t.Errorf("the majority has the identity %q and %d items, want %q and none", now, c.Tree().Len(), identity)
		}
	})
}

// observedLog calls stored before it stores an entry.
type observedLog struct {
	*raft.InmemStore
	stored func(*raft.Log)
}

func (s observedLog) StoreLogs(logs []*raft.Log) error {
	for _, log := range logs {
		s.stored(log)
	}
	return s.InmemStore.StoreLogs(logs)
}

func TestNoMemberStoresAWriteBeforeTheIdentity(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.StopAll()
		v.Tune = func(cfg *cluster.Config) {
			store, tune := v.Disks[cfg.ID].Logs, cfg.Tune
			cfg.Tune = func(e *cluster.Engine) {
				tune(e)
				e.Logs = observedLog{store, func(log *raft.Log) {
					commands, _ := protocol.DecodeEntry(log.Data)
					for _, command := range commands {
						_, malformed := protocol.DecodeCommand(command)
						if identity, _ := store.Get([]byte("BootstrapIdentity")); malformed == nil && identity == nil {
							t.Errorf("%s stores entry %d without an identity", cfg.ID, log.Index)
						}
					}
				}}
			}
		}
		startEmpty(v, "a", "b", "c")
		writeNumbered(t, v.Nodes["b"], "new", 1)
		v.Converged()
	})
}

func TestInterruptedBootstrapEndsWithOneIdentity(t *testing.T) {
	tier.Long(t)
	for messages := range 12 {
		testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
			for _, from := range v.Peers {
				for _, to := range v.Peers {
					v.Net.Delay(from.ID, to.ID, 10*time.Millisecond)
				}
			}
			first := ""
			for first == "" {
				time.Sleep(time.Millisecond)
				for id, node := range v.Nodes {
					if node.Status().Role == cluster.RoleLeader {
						first = id
					}
				}
			}
			time.Sleep(time.Duration(messages) * 15 * time.Millisecond)
			v.Net.Isolate(first)
			time.Sleep(10 * time.Second)
			v.Net.HealAll()
			sharedIdentity(v)
			writeNumbered(t, v.Nodes[first], "new", 1)
			v.Converged()
		})
	}
}

func TestIdentitySurvivesRestartsReadmissionAndRestore(t *testing.T) {
	testcluster.Run(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *testcluster.Virtual) {
		identity := sharedIdentity(v)
		writeNumbered(t, v.Nodes["a"], "old", 5)
		if _, err := v.Nodes["a"].Restore(testcluster.Within(t, time.Minute), cluster.Backup{Cluster: "other", Tree: tree.New()}, nil); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		for _, node := range v.Nodes {
			if err := scenarios.Inside(node).TakeSnapshot(); err != nil {
				t.Fatal(err)
			}
		}
		v.StopAll()
		if early := v.Start("a").Identity(); early != identity {
			t.Errorf("before it has a leader, a has the identity %q, want %q", early, identity)
		}
		v.Start("b")
		startEmpty(v, "c")
		if now := sharedIdentity(v); now != identity {
			t.Errorf("the identity changed from %q to %q", identity, now)
		}
	})
}

// replaceStored starts b and c as a new cluster, in directories of their own.
func replaceStored(t *testing.T, v *testcluster.Virtual) {
	stored, dir := v.Tune, t.TempDir()
	v.Tune = func(cfg *cluster.Config) {
		if stored(cfg); cfg.ID != "a" {
			cfg.Dir = filepath.Join(dir, cfg.ID)
		}
	}
	startAnew(v, "b", "c")
	sharedIdentity(v)
}

func TestMemberWithDataFromBeforeIdentitiesStopsInAnotherCluster(t *testing.T) {
	tier.Long(t)
	testcluster.RunStored(t, "3-plain", nil, func(t *testing.T, v *testcluster.Virtual) {
		replaceStored(t, v)
		writeNumbered(t, v.Nodes["b"], "new", 40)
		wantForeign(t, v.Start("a"))
	})
}

func TestUpgradedClusterAcquiresOneIdentity(t *testing.T) {
	tier.Long(t)
	for _, name := range []string{"3-plain", "3-bootstrapped-by-two-releases", "3-bootstrapped-with-one-old-member"} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunStored(t, name, nil, func(t *testing.T, v *testcluster.Virtual) {
				for _, id := range []string{"b", "c"} {
					v.Start(id)
				}
				writeNumbered(t, v.Nodes["b"], "upgraded", 3)
				v.Start("a")
				time.Sleep(10 * time.Second)
				identity, leader := sharedIdentity(v), v.Leader()
				v.Stop(leader)
				v.Start(leader)
				if now := sharedIdentity(v); now != identity {
					t.Errorf("the identity changed from %q to %q", identity, now)
				}
				v.StopAll()
				replaceStored(t, v)
				wantForeign(t, v.Start("a"))
			})
		})
	}
}

func TestMirrorOfAnotherBootstrapStops(t *testing.T) {
	// The clusters do the same until the mirror is cut off, so their indexes, terms and sessions match.
	testcluster.Run(t, 1, func(cfg *cluster.Config) { cfg.MirrorToken = "secret" }, func(t *testing.T, v *testcluster.Virtual) {
		open := func(id string) *cluster.Node {
			node, err := cluster.Open(testcluster.Within(t, time.Minute), cluster.Config{
				Mirror: true, ID: id, Join: []string{"a:7000"}, MirrorToken: "secret", Network: v.Net.Host(id), Logger: testcluster.Logger(t, id),
			})
			if err != nil {
				t.Fatal(err)
			}
			return node
		}
		old := open("m")
		defer old.Close()
		writeNumbered(t, old, "old", 5)
		if own, want := old.Identity(), sharedIdentity(v); own != want {
			t.Errorf("the mirror has the identity %q, want %q", own, want)
		}
		v.Net.Isolate("m")
		v.StopAll()
		startEmpty(v, "a")
		young := open("n")
		defer young.Close()
		writeNumbered(t, young, "new", 40)
		v.Net.HealAll()
		wantForeign(t, old)
		if _, written := v.Nodes["a"].Tree().Get(tree.Path{"foreign"}); written {
			t.Error("the old mirror's write reached the new cluster")
		}
	})
}

func TestNoBootstrapKeepsEmptyMembersWaiting(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		identity := sharedIdentity(v)
		v.StopAll()
		keptA, keptB := v.Disks["a"], v.Disks["b"]
		v.Tune = func(cfg *cluster.Config) { cfg.NoBootstrap = true }
		startEmpty(v, "a", "b", "c")
		time.Sleep(time.Minute)
		for _, node := range v.Nodes {
			if s := node.Status(); s.Leader != "" || s.Identity != "" || !errors.Is(s.NotReady, cluster.ErrNoLeader) {
				t.Fatalf("an empty member: %+v", s)
			}
		}
		v.Stop("a")
		v.Stop("b")
		v.Disks["a"], v.Disks["b"] = keptA, keptB
		v.Start("a")
		v.Start("b")
		if now := sharedIdentity(v); now != identity {
			t.Errorf("the identity changed from %q to %q", identity, now)
		}
	})
}

func TestIdentityInADataDirectory(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	dir := filepath.Join(t.TempDir(), "data")
	run := func(cfg cluster.Config) (string, error) {
		cfg.Dev = true
		node, err := cluster.Open(testcluster.Within(t, time.Minute), cfg)
		if err != nil {
			return "", err
		}
		return node.Identity(), node.Close()
	}
	if _, err := run(cluster.Config{Dir: dir, NoBootstrap: true}); !errors.Is(err, cluster.ErrInvalid) {
		t.Fatalf("an only member with NoBootstrap and no log: %v, want ErrInvalid", err)
	}
	first, err := run(cluster.Config{Dir: dir})
	if err != nil || first == "" {
		t.Fatalf("the first start: %q, %v", first, err)
	}
	if again, err := run(cluster.Config{Dir: dir, NoBootstrap: true}); again != first {
		t.Errorf("a restart: %q, %v; want %q", again, err, first)
	}
	if found, err := cluster.Inspect(dir, nil, nil); found.Identity != first {
		t.Errorf("Inspect: %q, %v; want %q", found.Identity, err, first)
	}
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	seen := map[string]bool{first: true, "": true}
	for _, cfg := range []cluster.Config{{Dir: dir}, {}, {}} {
		identity, err := run(cfg)
		if seen[identity] {
			t.Errorf("a start without data has the identity %q again: %v", identity, err)
		}
		seen[identity] = true
	}
}

func TestRecoveryOfAForeignMembersDirectoryCreatesAnIdentity(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	root := t.TempDir()
	configs := map[string]cluster.Config{}
	testcluster.Run(t, 3, func(cfg *cluster.Config) {
		cfg.Dir, cfg.Tune = filepath.Join(root, cfg.ID), nil
		configs[cfg.ID] = *cfg
	}, func(t *testing.T, v *testcluster.Virtual) {
		writeNumbered(t, v.Nodes["a"], "old", 20)
		first := sharedIdentity(v)
		v.StopAll()
		if err := errors.Join(os.RemoveAll(configs["b"].Dir), os.RemoveAll(configs["c"].Dir)); err != nil {
			t.Fatal(err)
		}
		startAnew(v, "b", "c")
		writeNumbered(t, v.Nodes["b"], "new", 40)
		second := sharedIdentity(v)
		wantForeign(t, v.Start("a"))
		v.StopAll()

		cfg := configs["a"]
		cfg.NoBootstrap = true
		if found, err := cluster.Recover(testcluster.Within(t, time.Minute), cfg, false); err != nil || found.Folder.Identity != first {
			t.Fatalf("recovering %q: %v; want the identity %q", found.Folder.Identity, err, first)
		}
		v.Peers = v.Peers[:1]
		recovered := v.Start("a")
		if third := sharedIdentity(v); third == first || third == second || childCount(recovered.Tree(), "old") != 20 {
			t.Errorf("after %q and %q, the recovered cluster has the identity %q and %d items", first, second, third, childCount(recovered.Tree(), "old"))
		}
	})
}

// observedSnapshots calls created before it creates a snapshot.
type observedSnapshots struct {
	raft.SnapshotStore
	created func()
}

func (s observedSnapshots) Create(version raft.SnapshotVersion, index, term uint64, members raft.Configuration, since uint64, to raft.Transport) (raft.SnapshotSink, error) {
	s.created()
	return s.SnapshotStore.Create(version, index, term, members, since, to)
}

func TestNoMemberStoresASnapshotBeforeTheIdentity(t *testing.T) {
	testcluster.Run(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *testcluster.Virtual) {
		sharedIdentity(v)
		late := v.Follower()
		v.Stop(late)
		leader := v.Nodes[v.Leader()]
		writeNumbered(t, leader, "new", 5)
		if err := scenarios.Inside(leader).TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
		// The member voted for the first leader, and has missed all that followed.
		store, installed := v.Disks[late], 0
		kept := raft.NewInmemStore()
		var bootstrap raft.Log
		if err := errors.Join(store.Logs.GetLog(1, &bootstrap), kept.StoreLog(&bootstrap)); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
			if value, _ := store.Logs.Get([]byte(key)); value != nil {
				_ = kept.Set([]byte(key), value)
			}
		}
		store.Logs = kept
		store.WrapSnapshots = func(s raft.SnapshotStore) raft.SnapshotStore {
			return observedSnapshots{s, func() {
				installed++
				if identity, _ := kept.Get([]byte("BootstrapIdentity")); identity == nil {
					t.Error("the member stores a snapshot without an identity")
				}
			}}
		}
		v.Start(late)
		if sharedIdentity(v); installed == 0 {
			t.Error("the member has received no snapshot")
		}
	})
}

// Disks that ignore flushes can lose the log of a new cluster and keep its identity. The leader can then serve nothing.
func TestLeaderWhoseLogHasLostItsIdentityStopsWithTheCause(t *testing.T) {
	testcluster.Run(t, 1, nil, func(t *testing.T, v *testcluster.Virtual) {
		id := v.Leader()
		writeNumbered(t, v.Node(id), "old", 1)
		v.Kill(id)
		logs := v.Disk(id).Logs
		last, _ := logs.LastIndex()
		if err := logs.DeleteRange(2, last); err != nil {
			t.Fatal(err)
		}
		v.Start(id)
		node := v.Take(id)
		defer node.Close()
		wantForeign(t, node)
	})
}
