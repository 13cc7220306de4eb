package cluster_test

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
)

// lose stops a node and discards its disk.
func (v *virtual) lose(id string) {
	v.stop(id)
	delete(v.disks, id)
}

// acknowledgedWithout commits a value on all nodes except id.
func (v *virtual) acknowledgedWithout(id string, value int) {
	v.leadBy("a")
	v.net.Isolate(id)
	v.set("a", value)
}

// mustHaveNoLeader checks that no leader is elected within many election timeouts.
func (v *virtual) mustHaveNoLeader() {
	v.t.Helper()
	time.Sleep(time.Minute)
	for id, node := range v.nodes {
		if leader, ok := node.Leader(); ok {
			v.t.Errorf("%s follows %s", id, leader)
		}
	}
}

// TestMemberThatLostItsDiskCostsNoWrite: a and c have acknowledged a write that b lacks. With an
// empty data directory, c must not elect b.
func TestMemberThatLostItsDiskCostsNoWrite(t *testing.T) {
	for name, order := range map[string][]string{
		"it comes back to one that has a log": {"b", "c"},
		"it is the first after a power cut":   {"c", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
				v.acknowledgedWithout("b", 7)
				v.lose("c")
				v.stop("a")
				v.stop("b")
				v.net.HealAll()
				for _, id := range order {
					v.start(id)
					time.Sleep(time.Minute)
				}
				v.mustHaveNoLeader()
				v.start("a")
				v.leader()
				if got := v.nodes["a"].Tree(); got.Revision() == 0 {
					t.Error("the write is gone")
				}
				v.set("c", 8)
				v.awaitMembers("a* b* c*")
				v.converged()
				v.stop("a") // c votes again
				v.set("b", 9)
			})
		})
	}
}

// TestMemberThatLostItsDiskFollowsNoFormerLeader: d stored a write of the partitioned leader a, and
// later replaced it with entries of the new leader b. e restarts with an empty disk, and only a can
// reach it. If e accepted the write, a would count a quorum of a, d and e.
func TestMemberThatLostItsDiskFollowsNoFormerLeader(t *testing.T) {
	var hidden atomic.Value // an address that only a can reach
	tune := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.HeartbeatTimeout = time.Minute // the leader lease is half of this
		} else {
			cfg.Network = refusing{cfg.Network, &hidden}
		}
	}
	inVirtualTime(t, 5, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.set("a", 1)
		v.net.Partition([]string{"a", "d"}, []string{"b", "c", "e"})
		late := make(chan error, 1)
		go func() {
			_, err := v.nodes["a"].Set(within(t, time.Hour), path("late"), 1)
			late <- err
		}()
		time.Sleep(100 * time.Millisecond)
		v.net.Partition([]string{"a"}, []string{"d"}, []string{"b", "c", "e"})
		time.Sleep(5 * time.Second)
		if err := v.nodes["b"].TransferLeadership(within(t, time.Minute), "b"); err != nil {
			t.Fatal(err)
		}
		v.net.Partition([]string{"a"}, []string{"b", "c", "d", "e"})
		v.set("d", 2)
		v.lose("e")
		hidden.Store("e:7000")
		v.net.Heal("a", "e")
		v.net.Heal("e", "a")
		v.start("e")
		time.Sleep(5 * time.Second)
		if len(late) > 0 {
			t.Fatalf("a has acknowledged a write (%v) while b led", <-late)
		}
		hidden.Store("")
		v.net.HealAll()
		if err := <-late; err != nil {
			t.Error(err)
		}
		v.converged()
	})
}

// TestMemberThatLostItsDiskElectsNoRemovedMember: a does not know that d has replaced it, and c
// has lost that entry with its disk. In their stale configuration, a and c are two of three voters.
func TestMemberThatLostItsDiskElectsNoRemovedMember(t *testing.T) {
	var hidden atomic.Value // an address that only a can reach
	tune := func(cfg *cluster.Config) {
		withToken(cfg)
		if cfg.ID != "a" {
			cfg.Network = refusing{cfg.Network, &hidden}
		}
	}
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.leadBy("b")
		v.joined("d")
		v.converged()
		v.net.Isolate("a")
		ctx := within(t, time.Hour)
		if err := errors.Join(v.nodes["b"].RemoveMember(ctx, "a"), v.nodes["b"].PromoteMember(ctx, "d")); err != nil {
			t.Fatal(err)
		}
		v.set("c", 1)
		v.lose("c")
		hidden.Store("c:7000")
		v.net.Heal("a", "c")
		v.net.Heal("c", "a")
		for range 2 { // the restriction survives a restart
			v.start("c")
			time.Sleep(time.Minute)
			if leader, ok := v.nodes["a"].Leader(); ok {
				t.Errorf("a follows %s", leader)
			}
			v.stop("c")
		}
	})
}

// TestTwoMembersThatLostTheirDisksBeginNoNewCluster keeps the third member running, and covers its
// Raft RPCs arriving before its response to the log query.
func TestTwoMembersThatLostTheirDisksBeginNoNewCluster(t *testing.T) {
	for _, delay := range []time.Duration{0, 300 * time.Millisecond} {
		inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
			v.leadBy("a")
			v.set("a", 7)
			time.Sleep(time.Second)
			v.lose("b")
			v.lose("c")
			v.net.Delay("b", "a", delay)
			v.net.Delay("c", "a", delay)
			v.start("b")
			v.start("c")
			v.mustHaveNoLeader()
			v.stop("a") // the others now know that the cluster exists
			v.mustHaveNoLeader()
		})
	}
}

// TestFirstStartIsNotDelayedByOthers covers members that are down, unreachable or started late.
func TestFirstStartIsNotDelayedByOthers(t *testing.T) {
	for name, away := range map[string]func(v *virtual){
		"down":   func(*virtual) {},
		"silent": func(v *virtual) { v.net.Isolate("c") },
	} {
		for _, apart := range []time.Duration{0, 500 * time.Millisecond, 950 * time.Millisecond, 1500 * time.Millisecond, time.Minute} {
			t.Run(name+" "+apart.String(), func(t *testing.T) {
				inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
					for _, peer := range v.peers {
						v.lose(peer.ID)
					}
					away(v)
					v.start("a")
					time.Sleep(apart)
					v.start("b")
					began := time.Now()
					v.leader()
					if took := time.Since(began); took > 8*time.Second {
						t.Errorf("it took %v to elect a leader", took)
					}
					v.set("a", 1)
					v.net.HealAll()
					v.start("c")
					began = time.Now()
					v.set("c", 2)
					if took := time.Since(began); took > time.Second {
						t.Errorf("it took the third one %v to take part", took)
					}
					v.awaitMembers("a* b* c*")
					v.stop("a")
					v.set("b", 3)
				})
			})
		}
	}
}

// TestMemberThatRunsElsewhereIsNotReplaced checks that a node with an empty data directory cannot
// take a member's ID until the member's host is gone.
func TestMemberThatRunsElsewhereIsNotReplaced(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		v.set(v.leader(), 1)
		cfg := cluster.Config{ID: "c", Peers: v.peers, Dir: t.TempDir(), Network: v.net.Host("x"), Advertise: "x:7000", Logger: testLogger(t, "x")}
		second, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer second.Close()
		select {
		case <-second.Done():
		case <-time.After(time.Minute):
		}
		if err := second.Err(); !errors.Is(err, cluster.ErrExists) {
			t.Errorf("it ended with %v", err)
		}
		v.set("c", 2)
		second.Close()
		v.stop("c")
		v.net.Isolate("c") // connections now time out instead of being refused
		cfg.Dir = t.TempDir()
		third, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer third.Close()
		if err := third.WaitReady(within(t, 20*time.Second)); err != nil {
			t.Errorf("it does not take the place of one that is gone: %v", err)
		}
	})
}
