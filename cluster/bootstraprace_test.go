package cluster_test

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/tier"
)

// storedLog describes the entries on a node's disk.
func (v *virtual) storedLog(id string) (entries []string) {
	var log raft.Log
	for index := uint64(1); v.disks[id].logs.GetLog(index, &log) == nil; index++ {
		entries = append(entries, fmt.Sprintf("%d %x", log.Term, log.Data))
	}
	return entries
}

// awaitElection returns the first node that leads, as soon as it does.
func (v *virtual) awaitElection() string {
	for range 60_000 {
		time.Sleep(time.Millisecond)
		for id, node := range v.nodes {
			if node.Status().Role == cluster.RoleLeader {
				return id
			}
		}
	}
	v.t.Fatal("no leader in a virtual minute")
	return ""
}

func (v *virtual) delayAll(d time.Duration) {
	for _, from := range v.peers {
		for _, to := range v.peers {
			v.net.Delay(from.ID, to.ID, d)
		}
	}
}

// TestEmptyMajorityNeverJoinsTheSurvivor starts two empty members and c, which has data, at seeded
// offsets. Some seeds also restart an empty member during the bootstrap.
func TestEmptyMajorityNeverJoinsTheSurvivor(t *testing.T) {
	for seed := range uint64(tier.Pick(16, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
				random := rand.New(rand.NewPCG(seed, 0))
				pause := func(limit time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(limit)))) }
				writeNumbered(t, v.nodes["c"], "old", 3)
				old := v.sharedIdentity()
				v.stopAll()
				delete(v.disks, "a")
				delete(v.disks, "b")
				before := v.storedLog("c")
				v.delayAll(time.Duration(random.IntN(4)) * 20 * time.Millisecond)
				for _, id := range [][]string{{"a", "b", "c"}, {"a", "b", "c"}, {"a", "c", "b"}, {"c", "a", "b"}}[seed%4] {
					if id == "c" && seed%8 == 1 { // c meets a bootstrap that has a leader but no identity
						v.awaitElection()
						pause(100 * time.Millisecond)
						v.net.Isolate("b")
						v.stop("a")
						v.start("a")
					}
					v.start(id)
					pause(time.Second >> random.IntN(5))
				}
				time.Sleep(5 * time.Second)
				v.net.HealAll()
				time.Sleep(20 * time.Second)

				c := v.take("c")
				defer c.Close()
				if after := v.storedLog("c"); fmt.Sprint(after) != fmt.Sprint(before) {
					t.Fatalf("c had %d entries, and now has %d that differ", len(before), len(after))
				}
				if c.Err() != nil {
					if !errors.Is(c.Err(), cluster.ErrWrongIdentity) || v.sharedIdentity() == old {
						t.Errorf("c stopped with %v, and the others have the identity %q", c.Err(), v.sharedIdentity())
					}
					return
				}
				for _, node := range []*cluster.Node{v.nodes["a"], v.nodes["b"], c} {
					s := node.Status()
					if why := fmt.Sprint(s.NotReady); !errors.Is(s.NotReady, cluster.ErrNoLeader) ||
						!strings.Contains(why, `["a" "b"] have no Raft log`) || !strings.Contains(why, "Recovering from quorum loss") {
						t.Errorf("%s has the leader %q, and is not ready because: %s", s.ID, s.Leader, why)
					}
				}
			})
		})
	}
}

// TestEmptyMajorityFollowsNoFormerLeader: c still leads when it reaches members that have agreed to bootstrap.
func TestEmptyMajorityFollowsNoFormerLeader(t *testing.T) {
	inVirtualTime(t, 3, func(cfg *cluster.Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = 4*time.Second, 4*time.Second }, func(t *testing.T, v *virtual) {
		if err := v.nodes["c"].WaitReady(within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		leader := v.leader()
		writeNumbered(t, v.nodes[leader], "old", 3)
		v.net.Isolate(leader)
		survivor := v.take(leader)
		defer survivor.Close()
		v.stopAll()
		var hidden atomic.Value
		hidden.Store(leader + ":7000")
		v.tune = func(cfg *cluster.Config) { cfg.Network = refusing{cfg.Network, &hidden} }
		for _, peer := range v.peers {
			if peer.ID != leader {
				v.startEmpty(peer.ID)
			}
		}
		time.Sleep(300 * time.Millisecond)
		v.net.HealAll()
		wantForeign(t, survivor)
	})
}

// TestBootstrapOutlivesItsFirstLeader stops the first leader for good at each step of the bootstrap.
// One of the others has missed all its entries, and the other one restarts.
func TestBootstrapOutlivesItsFirstLeader(t *testing.T) {
	for step := range 12 {
		inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
			v.delayAll(10 * time.Millisecond)
			first := v.awaitElection()
			others := strings.Split(strings.ReplaceAll("abc", first, ""), "")
			v.net.Isolate(others[0])
			time.Sleep(time.Duration(step) * 20 * time.Millisecond)
			v.net.Isolate(first)
			v.stop(first)
			if len(v.storedLog(others[1])) > 1 { // an empty member would need readmission
				v.stop(others[1])
				v.start(others[1])
			}
			v.net.HealAll()
			v.sharedIdentity()
			writeNumbered(t, v.nodes[others[0]], "new", 1)
		})
	}
}

// TestMemberFollowsALeaderThatItNeverSawEmpty: a and c agree to bootstrap through b alone, and c
// meets a only once that leads.
func TestMemberFollowsALeaderThatItNeverSawEmpty(t *testing.T) {
	for _, releases := range []map[string]fsm.Level{nil, {"a": 3, "b": 3}, {"a": 2, "b": 2}} {
		inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
			v.stopAll()
			v.releases = releases
			v.tune = func(cfg *cluster.Config) {
				if cfg.ID != "a" {
					cfg.HeartbeatTimeout, cfg.ElectionTimeout = 5*time.Second, 5*time.Second
				}
			}
			v.net.Cut("a", "c")
			v.net.Cut("c", "a")
			v.startEmpty("b", "c")
			time.Sleep(time.Second)
			v.startEmpty("a")
			writeNumbered(t, v.nodes["a"], "new", 1)
			v.net.HealAll()
			writeNumbered(t, v.nodes["c"], "new", 2)
			v.converged()
		})
	}
}
