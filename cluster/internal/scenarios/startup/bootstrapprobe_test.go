package startup

import (
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// lose stops a node and discards its disk.
func lose(v *testcluster.Virtual, id string) {
	v.Stop(id)
	delete(v.Disks, id)
}

// acknowledgedWithout commits a value on all nodes except id.
func acknowledgedWithout(v *testcluster.Virtual, id string, value int) {
	v.LeadBy("a")
	v.Net.Isolate(id)
	v.Set("a", value)
}

// TestMemberThatLostItsDiskCostsNoWrite: a and c have acknowledged a write that b lacks. With an
// empty data directory, c must not elect b.
func TestMemberThatLostItsDiskCostsNoWrite(t *testing.T) {
	for name, order := range map[string][]string{
		"it comes back to one that has a log": {"b", "c"},
		"it is the first after a power cut":   {"c", "b"},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				acknowledgedWithout(v, "b", 7)
				lose(v, "c")
				v.Stop("a")
				v.Stop("b")
				v.Net.HealAll()
				for _, id := range order {
					v.Start(id)
					time.Sleep(time.Minute)
				}
				v.MustHaveNoLeader()
				v.Start("a")
				v.Leader()
				if got := v.Nodes["a"].Tree(); got.Revision() == 0 {
					t.Error("the write is gone")
				}
				v.Set("c", 8)
				v.AwaitMembers("a* b* c*")
				v.Converged()
				v.Stop("a") // c votes again
				v.Set("b", 9)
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
			cfg.HeartbeatTimeout = time.Minute // this is also the leader's lease
		} else {
			cfg.Network = scenarios.RefusingNetwork{Network: cfg.Network, Address: &hidden}
		}
	}
	testcluster.Run(t, 5, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("a", 1)
		v.Net.Partition([]string{"a", "d"}, []string{"b", "c", "e"})
		late := make(chan error, 1)
		go func() {
			_, err := v.Nodes["a"].Set(testcluster.Within(t, time.Hour), tree.Path{"late"}, 1)
			late <- err
		}()
		time.Sleep(100 * time.Millisecond)
		v.Net.Partition([]string{"a"}, []string{"d"}, []string{"b", "c", "e"})
		time.Sleep(5 * time.Second)
		if err := v.Nodes["b"].TransferLeadership(testcluster.Within(t, time.Minute), "b"); err != nil {
			t.Fatal(err)
		}
		v.Net.Partition([]string{"a"}, []string{"b", "c", "d", "e"})
		v.Set("d", 2)
		lose(v, "e")
		hidden.Store("e:7000")
		v.Net.Heal("a", "e")
		v.Net.Heal("e", "a")
		v.Start("e")
		time.Sleep(5 * time.Second)
		if len(late) > 0 {
			t.Fatalf("a has acknowledged a write (%v) while b led", <-late)
		}
		hidden.Store("")
		v.Net.HealAll()
		if err := <-late; err != nil {
			t.Error(err)
		}
		v.Converged()
	})
}

// TestMemberThatLostItsDiskElectsNoRemovedMember: a does not know that d has replaced it, and c
// has lost that entry with its disk. In their stale configuration, a and c are two of three voters.
func TestMemberThatLostItsDiskElectsNoRemovedMember(t *testing.T) {
	var hidden atomic.Value // an address that only a can reach
	tune := func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		if cfg.ID != "a" {
			cfg.Network = scenarios.RefusingNetwork{Network: cfg.Network, Address: &hidden}
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("b")
		v.Joined("d")
		v.Converged()
		v.Net.Isolate("a")
		ctx := testcluster.Within(t, time.Hour)
		if err := errors.Join(v.Nodes["b"].RemoveMember(ctx, "a"), v.Nodes["b"].PromoteMember(ctx, "d")); err != nil {
			t.Fatal(err)
		}
		v.Set("c", 1)
		lose(v, "c")
		hidden.Store("c:7000")
		v.Net.Heal("a", "c")
		v.Net.Heal("c", "a")
		for range 2 { // the restriction survives a restart
			v.Start("c")
			time.Sleep(time.Minute)
			if leader, ok := v.Nodes["a"].Leader(); ok {
				t.Errorf("a follows %s", leader)
			}
			v.Stop("c")
		}
	})
}

// TestTwoMembersThatLostTheirDisksBeginNoNewCluster keeps the third member running, and covers its
// Raft RPCs arriving before its response to the log query.
func TestTwoMembersThatLostTheirDisksBeginNoNewCluster(t *testing.T) {
	tier.Long(t)
	for _, delay := range []time.Duration{0, 300 * time.Millisecond} {
		testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("a")
			v.Set("a", 7)
			time.Sleep(time.Second)
			lose(v, "b")
			lose(v, "c")
			v.Net.Delay("b", "a", delay)
			v.Net.Delay("c", "a", delay)
			v.Start("b")
			v.Start("c")
			v.MustHaveNoLeader()
			v.Stop("a") // the others now know that the cluster exists
			v.MustHaveNoLeader()
		})
	}
}

// TestFirstStartIsNotDelayedByOthers covers members that are down, unreachable or started late.
func TestFirstStartIsNotDelayedByOthers(t *testing.T) {
	for name, away := range map[string]func(v *testcluster.Virtual){
		"down":   func(*testcluster.Virtual) {},
		"silent": func(v *testcluster.Virtual) { v.Net.Isolate("c") },
	} {
		for _, apart := range []time.Duration{0, 500 * time.Millisecond, 950 * time.Millisecond, 1500 * time.Millisecond, time.Minute} {
			t.Run(name+" "+apart.String(), func(t *testing.T) {
				testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
					for _, peer := range v.Peers {
						lose(v, peer.ID)
					}
					away(v)
					v.Init("a")
					v.Start("a")
					time.Sleep(apart)
					v.Start("b")
					began := time.Now()
					v.Leader()
					if took := time.Since(began); took > 8*time.Second {
						t.Errorf("it took %v to elect a leader", took)
					}
					v.Set("a", 1)
					v.Net.HealAll()
					v.Start("c")
					began = time.Now()
					v.Set("c", 2)
					if took := time.Since(began); took > time.Second {
						t.Errorf("it took the third one %v to take part", took)
					}
					v.AwaitMembers("a* b* c*")
					v.Stop("a")
					v.Set("b", 3)
				})
			})
		}
	}
}

// TestMemberThatRunsElsewhereIsNotReplaced checks that a node with an empty data directory cannot
// take a member's ID until the member's host is gone.
func TestMemberThatRunsElsewhereIsNotReplaced(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		cfg := cluster.Config{ID: "c", Peers: v.Peers, Dir: t.TempDir(), Network: v.Net.Host("x"), Advertise: "x:7000", Logger: testcluster.Logger(t, "x")}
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
		v.Set("c", 2)
		second.Close()
		v.Stop("c")
		v.Net.Isolate("c") // connections now time out instead of being refused
		cfg.Dir = t.TempDir()
		third, err := cluster.Open(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		defer third.Close()
		if err := third.WaitReady(testcluster.Within(t, 20*time.Second)); err != nil {
			t.Errorf("it does not take the place of one that is gone: %v", err)
		}
	})
}
