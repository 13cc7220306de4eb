package startup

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
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
)

// storedLog describes the entries on a node's disk.
func storedLog(v *testcluster.Virtual, id string) (entries []string) {
	var log raft.Log
	for index := uint64(1); v.Disks[id].Logs.GetLog(index, &log) == nil; index++ {
		entries = append(entries, fmt.Sprintf("%d %x", log.Term, log.Data))
	}
	return entries
}

// awaitElection returns the first node that leads, as soon as it does.
func awaitElection(v *testcluster.Virtual) string {
	for range 60_000 {
		time.Sleep(time.Millisecond)
		for id, node := range v.Nodes {
			if node.Status().Role == cluster.RoleLeader {
				return id
			}
		}
	}
	v.T.Fatal("no leader in a virtual minute")
	return ""
}

// TestEmptyMajorityNeverJoinsTheSurvivor starts two empty members, after Init, and c, which has data, at
// seeded offsets. Some seeds also restart an empty member during the bootstrap.
func TestEmptyMajorityNeverJoinsTheSurvivor(t *testing.T) {
	tier.Long(t)
	for seed := range uint64(tier.Pick(8, 40)) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
				random := rand.New(rand.NewPCG(seed, 0))
				pause := func(limit time.Duration) { time.Sleep(time.Duration(random.Int64N(int64(limit)))) }
				writeNumbered(t, v.Nodes["c"], "old", 3)
				old := sharedIdentity(v)
				v.StopAll()
				delete(v.Disks, "a")
				delete(v.Disks, "b")
				v.Init("a")
				before := storedLog(v, "c")
				v.DelayAll(time.Duration(random.IntN(4)) * 20 * time.Millisecond)
				for _, id := range [][]string{{"a", "b", "c"}, {"a", "b", "c"}, {"a", "c", "b"}, {"c", "a", "b"}}[seed%4] {
					if id == "c" && seed%8 == 1 { // c meets a bootstrap that has a leader but no identity
						awaitElection(v)
						pause(100 * time.Millisecond)
						v.Net.Isolate("b")
						v.Stop("a")
						v.Start("a")
					}
					v.Start(id)
					pause(time.Second >> random.IntN(5))
				}
				time.Sleep(5 * time.Second)
				v.Net.HealAll()
				time.Sleep(20 * time.Second)

				c := v.Take("c")
				defer c.Close()
				if after := storedLog(v, "c"); fmt.Sprint(after) != fmt.Sprint(before) {
					t.Fatalf("c had %d entries, and now has %d that differ", len(before), len(after))
				}
				if c.Err() != nil {
					if !errors.Is(c.Err(), cluster.ErrWrongIdentity) || sharedIdentity(v) == old {
						t.Errorf("c stopped with %v, and the others have the identity %q", c.Err(), sharedIdentity(v))
					}
					return
				}
				for _, node := range []*cluster.Node{v.Nodes["a"], v.Nodes["b"], c} {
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
	testcluster.Run(t, 3, func(cfg *cluster.Config) { cfg.HeartbeatTimeout, cfg.ElectionTimeout = 4*time.Second, 4*time.Second }, func(t *testing.T, v *testcluster.Virtual) {
		if err := v.Nodes["c"].WaitReady(testcluster.Within(t, time.Minute)); err != nil {
			t.Fatal(err)
		}
		leader := v.Leader()
		writeNumbered(t, v.Nodes[leader], "old", 3)
		v.Net.Isolate(leader)
		survivor := v.Take(leader)
		defer survivor.Close()
		v.StopAll()
		var hidden atomic.Value
		hidden.Store(leader + ":7000")
		v.Tune = func(cfg *cluster.Config) {
			cfg.Network = scenarios.RefusingNetwork{Network: cfg.Network, Address: &hidden}
		}
		startAnew(v, letters(strings.ReplaceAll("abc", leader, ""))...)
		time.Sleep(300 * time.Millisecond)
		v.Net.HealAll()
		wantForeign(t, survivor)
	})
}

// TestBootstrapOutlivesItsFirstLeader stops the first leader for good at each step of the bootstrap.
// One of the others has missed all its entries, and the other one restarts.
func TestBootstrapOutlivesItsFirstLeader(t *testing.T) {
	tier.Long(t)
	for step := range 12 {
		testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.DelayAll(10 * time.Millisecond)
			first := awaitElection(v)
			others := strings.Split(strings.ReplaceAll("abc", first, ""), "")
			v.Net.Isolate(others[0])
			time.Sleep(time.Duration(step) * 20 * time.Millisecond)
			v.Net.Isolate(first)
			v.Stop(first)
			if len(storedLog(v, others[1])) > 1 { // an empty member would need readmission
				v.Stop(others[1])
				v.Start(others[1])
			}
			v.Net.HealAll()
			sharedIdentity(v)
			writeNumbered(t, v.Nodes[others[0]], "new", 1)
		})
	}
}

// TestMemberFollowsALeaderThatItNeverSawEmpty: a and c agree to bootstrap through b alone, and c
// meets a only once that leads.
func TestMemberFollowsALeaderThatItNeverSawEmpty(t *testing.T) {
	for _, releases := range []map[string]protocol.Level{nil, {"a": protocol.MinLevel, "b": protocol.MinLevel}} {
		testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
			v.StopAll()
			v.Releases = releases
			v.Tune = func(cfg *cluster.Config) {
				if cfg.ID != "a" {
					cfg.HeartbeatTimeout, cfg.ElectionTimeout = 7*time.Second, 7*time.Second // a may campaign as late as 5.5 s
				}
			}
			v.Net.Cut("a", "c")
			v.Net.Cut("c", "a")
			startAnew(v, "b", "c")
			time.Sleep(time.Second)
			startAnew(v, "a")
			writeNumbered(t, v.Nodes["a"], "new", 1)
			v.Net.HealAll()
			writeNumbered(t, v.Nodes["c"], "new", 2)
			v.Converged()
		})
	}
}
