package cluster_test

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// writeNumbered writes n items below key, one revision each.
func writeNumbered(t *testing.T, node *cluster.Node, key string, n int) {
	t.Helper()
	for i := range n {
		if _, err := node.Set(within(t, time.Minute), path(key, fmt.Sprint(i)), i); err != nil {
			t.Fatal(err)
		}
	}
}

func childCount(state *tree.Tree, key string) int {
	item, _ := state.Get(path(key))
	return item.Len()
}

// sharedIdentity returns the identity of the open nodes, which must all be ready and have the same.
func (v *virtual) sharedIdentity() (identity string) {
	v.t.Helper()
	for id, node := range v.nodes {
		if err := node.WaitReady(within(v.t, time.Minute)); err != nil {
			v.t.Fatalf("%s: %v", id, err)
		}
		own := node.Status().Identity
		if own == "" || identity != "" && own != identity {
			v.t.Fatalf("%s has the identity %q, another node %q", id, own, identity)
		}
		identity = own
	}
	return identity
}

// startEmpty starts stopped nodes without their disks.
func (v *virtual) startEmpty(ids ...string) {
	v.t.Helper()
	for _, id := range ids {
		delete(v.disks, id)
		v.start(id)
	}
}

// wantForeign checks that a node stops with ErrWrongIdentity, and serves nothing until then.
func wantForeign(t *testing.T, node *cluster.Node) {
	t.Helper()
	written := make(chan error)
	go func() {
		_, err := node.Set(within(t, time.Minute), path("foreign"), 1)
		written <- err
	}()
	if state, err := node.Read(within(t, time.Minute)); err == nil {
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
	for name, c := range map[string]struct {
		// items is how many the new cluster writes, and elections how many more the old one has.
		items, elections int
		// running keeps the member running as the old leader. snapshot compacts the new cluster's log.
		running, snapshot bool
		// release is the highest level of the old cluster's release, if that had no identities.
		release fsm.Level
	}{
		"follower":                      {items: 40},
		"candidate with a newer log":    {items: 1, elections: 3},
		"the new cluster has no writes": {elections: 3},
		"old leader":                    {items: 40, elections: 3, running: true},
		"would receive a snapshot":      {items: 40, snapshot: true},
		"data of an earlier release":    {items: 40, release: 3},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *virtual) {
				if c.release > 0 {
					v.stopAll()
					v.releases = map[string]fsm.Level{"a": c.release, "b": c.release, "c": c.release}
					v.startEmpty("a", "b", "c")
					v.releases = nil
				}
				for range c.elections {
					leader := v.leader()
					v.stop(leader)
					v.start(leader)
				}
				if c.running {
					v.leadBy("a")
				}
				writeNumbered(t, v.nodes["a"], "old", 20)
				old := v.nodes["a"].Identity()
				v.net.Isolate("a")
				a := v.take("a")
				if !c.running {
					a.Close()
				}
				v.stopAll()
				v.startEmpty("b", "c")
				if v.sharedIdentity() == old {
					t.Fatal("the new cluster has the old identity")
				}
				leader := v.nodes[v.leader()]
				writeNumbered(t, leader, "new", c.items)
				if c.snapshot {
					if err := leader.TakeSnapshot(); err != nil {
						t.Fatal(err)
					}
				}
				stored := func() string {
					last, _ := v.disks["a"].logs.LastIndex()
					snapshots, _ := v.disks["a"].snapshots.List()
					return fmt.Sprintf("%d entries and %d snapshots", last, len(snapshots))
				}
				before, term := stored(), leader.Status().Term
				v.net.HealAll()
				if !c.running {
					a = v.start("a")
					v.take("a")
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
				v.startEmpty("a")
				v.sharedIdentity()
				v.converged()
			})
		})
	}
}

func TestLeaderlessMajorityIgnoresAForeignCandidate(t *testing.T) {
	inVirtualTime(t, 5, nil, func(t *testing.T, v *virtual) {
		writeNumbered(t, v.nodes["a"], "old", 20)
		v.converged()
		v.stopAll()
		v.startEmpty("c", "d", "e")
		identity := v.sharedIdentity()
		v.stopAll()
		// Two of five prove nothing to c, and c alone proves nothing to them.
		a, b, c := v.start("a"), v.start("b"), v.start("c")
		time.Sleep(time.Minute)
		for _, node := range []*cluster.Node{a, b, c} {
			if s := node.Status(); s.Err != nil || s.Leader != "" {
				t.Fatalf("without a quorum of either cluster: %+v", s)
			}
		}
		defer v.take("a").Close()
		defer v.take("b").Close()
		v.start("d")
		v.start("e")
		wantForeign(t, a)
		wantForeign(t, b)
		if now := v.sharedIdentity(); now != identity || c.Tree().Len() > 0 {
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
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		v.stopAll()
		v.tune = func(cfg *cluster.Config) {
			store, tune := v.disks[cfg.ID].logs, cfg.Tune
			cfg.Tune = func(e *cluster.Engine) {
				tune(e)
				e.Logs = observedLog{store, func(log *raft.Log) {
					commands, _ := fsm.DecodeEntry(log.Data)
					for _, command := range commands {
						_, malformed := fsm.DecodeCommand(command)
						if identity, _ := store.Get([]byte("BootstrapIdentity")); malformed == nil && identity == nil {
							t.Errorf("%s stores entry %d without an identity", cfg.ID, log.Index)
						}
					}
				}}
			}
		}
		v.startEmpty("a", "b", "c")
		writeNumbered(t, v.nodes["b"], "new", 1)
		v.converged()
	})
}

func TestInterruptedBootstrapEndsWithOneIdentity(t *testing.T) {
	for messages := range 12 {
		inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
			for _, from := range v.peers {
				for _, to := range v.peers {
					v.net.Delay(from.ID, to.ID, 10*time.Millisecond)
				}
			}
			first := ""
			for first == "" {
				time.Sleep(time.Millisecond)
				for id, node := range v.nodes {
					if node.Status().Role == cluster.RoleLeader {
						first = id
					}
				}
			}
			time.Sleep(time.Duration(messages) * 15 * time.Millisecond)
			v.net.Isolate(first)
			time.Sleep(10 * time.Second)
			v.net.HealAll()
			v.sharedIdentity()
			writeNumbered(t, v.nodes[first], "new", 1)
			v.converged()
		})
	}
}

func TestIdentitySurvivesRestartsReadmissionAndRestore(t *testing.T) {
	inVirtualTime(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *virtual) {
		identity := v.sharedIdentity()
		writeNumbered(t, v.nodes["a"], "old", 5)
		if _, err := v.nodes["a"].Restore(within(t, time.Minute), cluster.Backup{Cluster: "other", Tree: tree.New()}, nil); err != nil {
			t.Fatal(err)
		}
		v.converged()
		for _, node := range v.nodes {
			if err := node.TakeSnapshot(); err != nil {
				t.Fatal(err)
			}
		}
		v.stopAll()
		if early := v.start("a").Identity(); early != identity {
			t.Errorf("before it has a leader, a has the identity %q, want %q", early, identity)
		}
		v.start("b")
		v.startEmpty("c")
		if now := v.sharedIdentity(); now != identity {
			t.Errorf("the identity changed from %q to %q", identity, now)
		}
	})
}

func TestUpgradedClusterAcquiresOneIdentity(t *testing.T) {
	for name, earlier := range map[string][]string{"all were old": {"a", "b", "c"}, "bootstrapped with old members": {"b", "c"}, "with one": {"c"}} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *virtual) {
				restart := func(id string) {
					v.stop(id)
					v.start(id)
					writeNumbered(t, v.nodes[id], "old"+id, 3)
				}
				v.stopAll()
				v.releases = map[string]fsm.Level{}
				for _, id := range earlier {
					v.releases[id] = 3
				}
				v.startEmpty("a", "b", "c")
				writeNumbered(t, v.nodes["a"], "old", 5)
				v.converged()
				if err := v.nodes["c"].TakeSnapshot(); err != nil {
					t.Fatal(err)
				}
				v.releases["a"] = 3 // a downgrade
				restart("a")
				for _, id := range []string{"b", "c", "a"} {
					delete(v.releases, id)
					restart(id)
				}
				time.Sleep(3 * time.Second)
				identity := v.sharedIdentity()
				restart(v.leader())
				if now := v.sharedIdentity(); now != identity {
					t.Errorf("the identity changed from %q to %q", identity, now)
				}
				v.stopAll()
				v.startEmpty("b", "c")
				v.sharedIdentity()
				wantForeign(t, v.start("a"))
			})
		})
	}
}

func TestMirrorOfAnotherBootstrapStops(t *testing.T) {
	// The clusters do the same until the mirror is cut off, so their indexes, terms and sessions match.
	inVirtualTime(t, 1, func(cfg *cluster.Config) { cfg.MirrorToken = "secret" }, func(t *testing.T, v *virtual) {
		open := func(id string) *cluster.Node {
			node, err := cluster.Open(within(t, time.Minute), cluster.Config{
				Mirror: true, ID: id, Join: []string{"a:7000"}, MirrorToken: "secret", Network: v.net.Host(id), Logger: testLogger(t, id),
			})
			if err != nil {
				t.Fatal(err)
			}
			return node
		}
		old := open("m")
		defer old.Close()
		writeNumbered(t, old, "old", 5)
		if own, want := old.Identity(), v.sharedIdentity(); own != want {
			t.Errorf("the mirror has the identity %q, want %q", own, want)
		}
		v.net.Isolate("m")
		v.stopAll()
		v.startEmpty("a")
		young := open("n")
		defer young.Close()
		writeNumbered(t, young, "new", 40)
		v.net.HealAll()
		wantForeign(t, old)
		if _, written := v.nodes["a"].Tree().Get(path("foreign")); written {
			t.Error("the old mirror's write reached the new cluster")
		}
	})
}

func TestNoBootstrapKeepsAnEmptyMajorityWaiting(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		identity := v.sharedIdentity()
		v.stopAll()
		kept := v.disks["b"]
		v.tune = func(cfg *cluster.Config) { cfg.NoBootstrap = true }
		v.startEmpty("b", "c")
		time.Sleep(time.Minute)
		for _, node := range v.nodes {
			if s := node.Status(); s.Leader != "" || s.Identity != "" || !errors.Is(s.NotReady, cluster.ErrNoLeader) {
				t.Fatalf("an empty member: %+v", s)
			}
		}
		v.stop("b")
		v.disks["b"] = kept
		v.start("a")
		v.start("b")
		if now := v.sharedIdentity(); now != identity {
			t.Errorf("the identity changed from %q to %q", identity, now)
		}
	})
}

func TestIdentityInADataDirectory(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "data")
	run := func(cfg cluster.Config) (string, error) {
		cfg.Dev = true
		node, err := cluster.Open(within(t, time.Minute), cfg)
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
	root := t.TempDir()
	configs := map[string]cluster.Config{}
	inVirtualTime(t, 3, func(cfg *cluster.Config) {
		cfg.Dir, cfg.Tune = filepath.Join(root, cfg.ID), nil
		configs[cfg.ID] = *cfg
	}, func(t *testing.T, v *virtual) {
		writeNumbered(t, v.nodes["a"], "old", 20)
		first := v.sharedIdentity()
		v.stopAll()
		if err := errors.Join(os.RemoveAll(configs["b"].Dir), os.RemoveAll(configs["c"].Dir)); err != nil {
			t.Fatal(err)
		}
		v.startEmpty("b", "c")
		writeNumbered(t, v.nodes["b"], "new", 40)
		second := v.sharedIdentity()
		wantForeign(t, v.start("a"))
		v.stopAll()

		cfg := configs["a"]
		cfg.NoBootstrap = true
		if found, err := cluster.Recover(within(t, time.Minute), cfg, false); err != nil || found.Folder.Identity != first {
			t.Fatalf("recovering %q: %v; want the identity %q", found.Folder.Identity, err, first)
		}
		v.peers = v.peers[:1]
		recovered := v.start("a")
		if third := v.sharedIdentity(); third == first || third == second || childCount(recovered.Tree(), "old") != 20 {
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
	inVirtualTime(t, 3, func(cfg *cluster.Config) { cfg.TrailingLogs = 1 }, func(t *testing.T, v *virtual) {
		v.sharedIdentity()
		late := v.follower()
		v.stop(late)
		leader := v.nodes[v.leader()]
		writeNumbered(t, leader, "new", 5)
		if err := leader.TakeSnapshot(); err != nil {
			t.Fatal(err)
		}
		// The member voted for the first leader, and has missed all that followed.
		store, installed := v.disks[late], 0
		kept := raft.NewInmemStore()
		var bootstrap raft.Log
		if err := errors.Join(store.logs.GetLog(1, &bootstrap), kept.StoreLog(&bootstrap)); err != nil {
			t.Fatal(err)
		}
		for _, key := range []string{"CurrentTerm", "LastVoteTerm", "LastVoteCand"} {
			if value, _ := store.logs.Get([]byte(key)); value != nil {
				_ = kept.Set([]byte(key), value)
			}
		}
		v.disks[late] = &disk{kept, observedSnapshots{store.snapshots, func() {
			installed++
			if identity, _ := kept.Get([]byte("BootstrapIdentity")); identity == nil {
				t.Error("the member stores a snapshot without an identity")
			}
		}}}
		v.start(late)
		if v.sharedIdentity(); installed == 0 {
			t.Error("the member has received no snapshot")
		}
	})
}
