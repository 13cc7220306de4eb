package writes

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// leaseBound is how long an item may outlive its TTL while there is a leader.
const leaseBound = 250 * time.Millisecond

var leased = tree.Path{"sessions", "anna"}

// grant inserts the item with a lease.
func grant(t *testing.T, node *cluster.Node, ttl time.Duration) {
	t.Helper()
	if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Insert(leased, 1), cluster.Expire(leased, ttl)); err != nil {
		t.Fatal(err)
	}
}

// hasLeasedItem reports whether the node still has the item.
func hasLeasedItem(node *cluster.Node) bool {
	_, ok := node.Tree().Get(leased)
	return ok
}

// awaitEnd waits until the item is deleted on node, and returns the time of the deletion.
func awaitEnd(t *testing.T, node *cluster.Node) time.Time {
	t.Helper()
	for event, err := range node.Watch(testcluster.Within(t, 24*time.Hour), tree.Subtree(leased)) {
		if err != nil {
			t.Fatal(err)
		}
		if !event.Exists {
			break
		}
	}
	return time.Now()
}

func TestItemExpiresSoonAfterItsLease(t *testing.T) {
	for _, ttl := range []time.Duration{time.Millisecond, 150 * time.Millisecond, time.Second, time.Minute} {
		t.Run(ttl.String(), func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				v.Leader()
				time.Sleep(7777 * time.Microsecond) // somewhere between two ticks
				granted := time.Now()
				grant(t, v.Nodes["a"], ttl)
				for _, node := range v.Nodes {
					if _, err := node.ReadAt(testcluster.Within(t, time.Minute), 1); err != nil {
						t.Fatal(err)
					}
				}
				if left, ok := v.Nodes["a"].Lease(leased); !ok || left != ttl {
					t.Errorf("%v is left at the beginning, %v", left, ok)
				}
				for id, node := range v.Nodes {
					if took := awaitEnd(t, node).Sub(granted); took < ttl || took > ttl+leaseBound {
						t.Errorf("on %s it lived %v", id, took)
					}
				}
				if left, ok := v.Nodes["a"].Lease(leased); ok {
					t.Errorf("%v is left of a lease that is over", left)
				}
				v.Converged()
			})
		})
	}
}

func TestLeaseThatIsRefreshedDoesNotEnd(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		grant(t, v.Nodes["a"], time.Second)
		for range 100 {
			time.Sleep(900 * time.Millisecond)
			if _, err := v.Nodes["b"].Apply(testcluster.Within(t, time.Minute), cluster.Expire(leased, time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := v.Nodes["c"].Apply(testcluster.Within(t, time.Minute), cluster.Persist(leased)); err != nil {
			t.Fatal(err)
		}
		time.Sleep(time.Minute)
		if !hasLeasedItem(v.Nodes["a"]) {
			t.Error("it is gone, and had no lease any more")
		}
		if _, err := v.Nodes["a"].Apply(testcluster.Within(t, time.Minute), cluster.Expire(tree.Path{"none"}, time.Second)); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("a lease for nothing: %v", err)
		}
		if _, err := v.Nodes["a"].Apply(testcluster.Within(t, time.Minute), cluster.Expire(leased, time.Hour+time.Nanosecond)); err != nil {
			t.Fatal(err)
		}
		if left, _ := v.Nodes["a"].Lease(leased); left != time.Hour+time.Millisecond {
			t.Errorf("a fraction of a millisecond counts as %v", left-time.Hour)
		}
		for _, ttl := range []time.Duration{0, -time.Second, 1 << 62} {
			if _, err := v.Nodes["a"].Apply(testcluster.Within(t, time.Minute), cluster.Expire(leased, ttl)); (err == nil) != (ttl > 0) {
				t.Errorf("a lease of %v: %v", ttl, err)
			}
		}
	})
}

// TestElectionPausesLeases checks that time without a leader, when renewal is impossible, does not
// count against a lease. Each new leader resumes from the remaining TTL.
func TestElectionPausesLeases(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		const ttl = 10 * time.Second
		v.Leader()
		granted, ended := time.Now(), make(chan time.Time, 1)
		grant(t, v.Nodes["a"], ttl)
		go func() { ended <- awaitEnd(t, v.Nodes["a"]) }()
		var without time.Duration
		for range 3 {
			old := v.Leader()
			time.Sleep(2 * time.Second)
			cut := time.Now()
			v.Net.Isolate(old)
			for id, node := range v.Nodes {
				if id != old {
					if err := node.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
						t.Fatal(err)
					}
				}
			}
			without += time.Since(cut)
			v.Net.HealAll()
			v.Leader()
		}
		took := (<-ended).Sub(granted)
		if took < ttl || took > ttl+without+3*time.Second+leaseBound {
			t.Errorf("it lived %v, of which %v were without a leader", took, without)
		}
		if without < time.Second {
			t.Error("there was a leader all the time: the test tests nothing")
		}
	})
}

// TestLeaseSurvivesARestartOfAllMembers checks that the remaining TTL survives a snapshot and a
// restart.
func TestLeaseSurvivesARestartOfAllMembers(t *testing.T) {
	often := func(cfg *cluster.Config) { cfg.SnapshotAge, cfg.TrailingLogs = time.Second, 1 }
	testcluster.Run(t, 3, often, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		grant(t, v.Nodes["a"], time.Minute)
		time.Sleep(20 * time.Second)
		if _, err := v.Nodes["a"].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		v.StopAll()
		time.Sleep(24 * time.Hour)
		started := time.Now()
		for _, peer := range v.Peers {
			v.Start(peer.ID)
		}
		v.Leader()
		if !hasLeasedItem(v.Nodes["a"]) {
			t.Fatal("it is gone with the time in which nobody ran")
		}
		if took := awaitEnd(t, v.Nodes["b"]).Sub(started); took < 30*time.Second || took > 40*time.Second {
			t.Errorf("it lived %v after the restart", took)
		}
	})
}

// TestDeposedLeaderEndsNoLease gives the leader a long leader lease, so that it keeps proposing
// ticks after it is deposed. They must have no effect.
func TestDeposedLeaderEndsNoLease(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		if cfg.ID == "a" {
			cfg.HeartbeatTimeout, cfg.ElectionTimeout = 2*time.Minute, 2*time.Minute
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		grant(t, v.Nodes["a"], 20*time.Second)
		v.Net.Isolate("a")
		for range 6 {
			time.Sleep(9 * time.Second)
			if _, err := v.Nodes["b"].Apply(testcluster.Within(t, time.Minute), cluster.Expire(leased, 20*time.Second)); err != nil {
				t.Fatal(err)
			}
		}
		if v.Nodes["a"].Status().Role != cluster.RoleLeader {
			t.Fatal("a does not believe that it leads: the test tests nothing")
		}
		v.Net.HealAll()
		if err := v.Nodes["a"].WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		if !hasLeasedItem(v.Nodes["a"]) || !hasLeasedItem(v.Nodes["b"]) {
			t.Error("it is gone, and was refreshed in time")
		}
	})
}

// TestLeaseSurvivesALeaderStall stalls the leader's writes, which blocks renewals. The stall
// must not be charged to leases when the leader resumes, before clients can write again.
func TestLeaseSurvivesALeaderStall(t *testing.T) {
	longTimeouts := func(cfg *cluster.Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = 2*time.Minute, 2*time.Minute }
	testcluster.Run(t, 3, longTimeouts, func(t *testing.T, v *testcluster.Virtual) {
		const ttl = 20 * time.Second
		time.Sleep(10 * time.Minute) // until the first election
		leader := v.Leader()
		node := v.Nodes[leader]
		granted := time.Now()
		grant(t, node, ttl)
		time.Sleep(5 * time.Second)
		term := node.Status().Term
		v.Net.Isolate(leader)
		time.Sleep(45 * time.Second)
		v.Net.HealAll()
		if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		still := time.Since(granted)
		if took := awaitEnd(t, node).Sub(granted); took < still+10*time.Second || took > still+ttl {
			t.Errorf("it lived %v, of which nobody could write for %v", took, still-5*time.Second)
		}
		if node.Status().Term != term {
			t.Error("there was an election: the test tests nothing")
		}
	})
}

// TestIdleClusterHardlyWrites checks that frequent ticks, which cost an entry each plus a
// checkpoint every 10 s, happen only while a lease exists.
func TestIdleClusterHardlyWrites(t *testing.T) {
	tier.Slow(t)
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		node := v.Nodes[v.Leader()]
		grant(t, node, time.Second)
		awaitEnd(t, node)
		scenarios.AwaitIdle()
		before := node.Status().AppliedIndex
		time.Sleep(time.Hour)
		if after := node.Status().AppliedIndex; after > before {
			t.Errorf("%d entries in an hour without leases", after-before)
		}
		grant(t, node, time.Hour)
		before = node.Status().AppliedIndex
		time.Sleep(5 * time.Minute)
		if after := node.Status().AppliedIndex; after > before+5*60+5*6+2 {
			t.Errorf("%d entries in five minutes for one lease", after-before)
		}
	})
}

// TestTicksDoNotDelayClose closes a leader that has lost its quorum while a tick is in flight.
func TestTicksDoNotDelayClose(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		grant(t, v.Nodes[leader], time.Minute)
		v.Net.Isolate(leader)
		ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
		defer cancel()
		_, _ = v.Nodes[leader].Apply(ctx, cluster.Expire(leased, time.Minute))
		began := time.Now()
		v.Stop(leader)
		if took := time.Since(began); took > 5*time.Second {
			t.Errorf("Close took %v", took)
		}
		v.Net.HealAll()
	})
}

// TestNoLeaseEndsEarly grants many short leases at random points between ticks. A lease would
// expire early if it started with a tick that was measured before the grant.
func TestNoLeaseEndsEarly(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		random := rand.New(rand.NewPCG(1, 1))
		var checks sync.WaitGroup
		for i := range 300 {
			pause := 20_000
			if i%5 == 0 {
				pause = 3_000_000 // all leases expire, so no tick is in flight
			}
			time.Sleep(time.Duration(random.IntN(pause)) * time.Microsecond)
			ttl := time.Duration(1+random.IntN(300)) * time.Millisecond
			item := tree.Path{"leased", fmt.Sprint(i)}
			writer := v.Nodes[string(rune('a'+i%3))]
			checks.Go(func() {
				began := time.Now()
				if _, err := writer.Apply(testcluster.Within(t, time.Minute), cluster.Insert(item, i), cluster.Expire(item, ttl)); err != nil {
					t.Error(err)
					return
				}
				for event := range writer.Watch(testcluster.Within(t, time.Minute), tree.Subtree(item)) {
					if !event.Exists {
						break
					}
				}
				if took := time.Since(began); took < ttl || took > ttl+leaseBound {
					t.Errorf("item %d lived %v, with a lease of %v", i, took, ttl)
				}
			})
		}
		checks.Wait()
	})
}
