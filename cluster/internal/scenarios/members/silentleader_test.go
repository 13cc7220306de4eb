package members

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/internal/testhook"
	"example.com/gstate/internal/testkit/tier"
)

// TestLeaderThatVanishesIsReplacedAfterOneHeartbeatTimeout allows a few slow failovers, because Raft's
// random timer occasionally expires first and its own election then applies.
func TestLeaderThatVanishesIsReplacedAfterOneHeartbeatTimeout(t *testing.T) {
	const limit, maxSlow = 1300 * time.Millisecond, 4
	for _, members := range []int{3, 5} {
		var slow []time.Duration
		for fast := 0; fast < tier.Pick(2, 8); {
			testcluster.Run(t, members, nil, func(t *testing.T, v *testcluster.Virtual) {
				leader, follower := v.Leader(), v.Follower()
				v.DelayAll(time.Millisecond)
				time.Sleep(time.Second)
				v.Set(leader, 1)
				v.Net.Isolate(leader)
				v.Kill(leader)
				began := time.Now()
				v.Set(follower, 2)
				if took := time.Since(began); took > limit {
					slow = append(slow, took)
				} else {
					fast++
				}
			})
			if t.Failed() || len(slow) > maxSlow {
				t.Fatalf("with %d members, writes resumed after %v, want at most %v", members, slow, limit)
			}
		}
	}
}

func TestLeaderThatAQuorumReachesIsNotTakenForSilent(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		// The follower has the lowest ID and no write is made, so it would be the chosen candidate.
		leader, follower := v.Leader(), "a"
		if leader == follower {
			follower = "b"
		}
		v.Set(leader, 1)
		term := v.Nodes[leader].Status().Term
		for name, begin := range map[string]func(){
			"cut to the follower":   func() { v.Net.Cut(leader, follower) },
			"cut from the follower": func() { v.Net.Cut(follower, leader) },
			"paused follower":       func() { v.Net.Pause(follower) },
		} {
			time.Sleep(time.Second)
			begin()
			time.Sleep(3 * time.Second)
			v.Net.HealAll()
			if now := v.Nodes[leader].Status(); now.Term != term || now.Role != cluster.RoleLeader {
				t.Fatalf("%s: the leader of term %d is %v in term %d", name, term, now.Role, now.Term)
			}
		}
	})
}

func TestSilenceIsMeasuredWithTheTimeoutThatTuneSets(t *testing.T) {
	tune := func(cfg *cluster.Config) {
		attach := cfg.Tune
		cfg.Tune = func(e *cluster.Engine) {
			attach(e)
			e.Config.HeartbeatTimeout, e.Config.ElectionTimeout, e.Config.LeaderLeaseTimeout = 4*time.Second, 4*time.Second, 4*time.Second
		}
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		leader, follower := v.Leader(), v.Follower()
		time.Sleep(time.Second)
		v.Net.Pause(leader)
		time.Sleep(2 * time.Second)
		if now := v.Nodes[follower].Status().Leader; now != leader {
			t.Errorf("the leader is %q after %q was silent for half of the timeout", now, leader)
		}
		v.Net.Resume(leader)
	})
}

func TestFollowerThatWaitsForItsDiskDoesNotFindTheLeaderSilent(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		follower := v.Follower()
		letGo := scenarios.HangDisk(v, disks[follower])
		defer letGo()
		time.Sleep(2 * time.Second)
		if left := testhook.ComponentsOf(v.Nodes[follower]).RaftTransport.UntilSilent(); left <= 0 {
			t.Errorf("the heartbeat timeout expired %v ago, although heartbeats arrive", -left)
		}
	})
}

func TestFollowerWithAFullDiskLeavesTheCandidacyToOthers(t *testing.T) {
	var fullID atomic.Value
	tune := func(cfg *cluster.Config) {
		scenarios.MeasureDiskBy(cfg, func() uint64 {
			if fullID.Load() == cfg.ID {
				return 0
			}
			return 1 << 40
		})
	}
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		leader, full := v.Leader(), v.Follower()
		v.Set(full, 1)
		fullID.Store(full)
		time.Sleep(2 * time.Second)
		for id, node := range v.Nodes {
			if got, want := testhook.ComponentsOf(node).RaftTransport.CanCampaign(), id != leader && id != full; got != want {
				t.Errorf("%q leads and %q has a full disk: CanCampaign on %q = %v", leader, full, id, got)
			}
		}
	})
}

func TestChosenCandidateRejectsARivalOnlyInItsOwnTerm(t *testing.T) {
	testcluster.Run(t, 2, nil, func(t *testing.T, v *testcluster.Virtual) {
		rival, candidate := testhook.ComponentsOf(v.Nodes[v.Leader()]), testhook.ComponentsOf(v.Nodes[v.Follower()])
		v.Set(candidate.Self, 1)
		v.Disk(rival.Self).SetFlush(100 * time.Millisecond) // the election lasts until the rival has stored its vote
		own := candidate.Raft.CurrentTerm() + 1
		candidate.RaftTransport.Campaign(t.Context())
		for _, term := range []uint64{own, own + 1} {
			header := raft.RPCHeader{ProtocolVersion: raft.ProtocolVersionMax, ID: []byte(rival.Self), Addr: []byte(rival.Self)}
			request := raft.RequestPreVoteRequest{RPCHeader: header, Term: term, LastLogTerm: own - 1, LastLogIndex: rival.Raft.LastIndex()}
			var response raft.RequestPreVoteResponse
			err := rival.RaftTransport.RequestPreVote(raft.ServerID(candidate.Self), raft.ServerAddress(candidate.Self), &request, &response)
			if response.Granted != (term != own) {
				t.Errorf("candidate in term %d, pre-vote for term %d: granted = %v, error %v", own, term, response.Granted, err)
			}
		}
	})
}
