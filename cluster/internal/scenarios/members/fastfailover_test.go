package members

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
)

// TestLeaderThatDiesIsReplacedAtOnce checks that a member with all acknowledged writes takes over
// before the heartbeat timeout. One of the five members is already unreachable.
func TestLeaderThatDiesIsReplacedAtOnce(t *testing.T) {
	for members, limit := range map[int]time.Duration{3: 200 * time.Millisecond, 5: 600 * time.Millisecond} {
		testcluster.Run(t, members, nil, func(t *testing.T, v *testcluster.Virtual) {
			leader, behind := v.Leader(), v.Follower()
			for _, peer := range v.Peers[3:] {
				if peer.ID != leader {
					v.Net.Isolate(peer.ID)
					break
				}
			}
			v.Set(leader, 1)
			v.Net.Delay(leader, behind, 30*time.Millisecond)
			v.Set(leader, 2)
			dead := v.Take(leader)
			defer dead.Close()
			term, began := dead.Status().Term, time.Now()
			v.Net.Crash(leader)
			v.Set(behind, 3)
			if took := time.Since(began); took > limit {
				t.Errorf("of %d members none led for %v", members, took)
			}
			if now := v.Nodes[behind].Status().Term; now != term+1 {
				t.Errorf("of %d members one was elected in term %d, after %d", members, now, term)
			}
			v.Net.HealAll()
			v.Converged()
		})
	}
}

// TestLeaderThatOneMemberTakesForDeadStays tries each follower as the member that cannot connect.
func TestLeaderThatOneMemberTakesForDeadStays(t *testing.T) {
	rejected := map[string]*atomic.Value{"a": {}, "b": {}, "c": {}}
	refuse := func(cfg *cluster.Config) {
		cfg.Network = scenarios.RefusingNetwork{Network: cfg.Network, Address: rejected[cfg.ID]}
	}
	testcluster.Run(t, 3, refuse, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		term := v.Nodes[leader].Status().Term
		for id, address := range rejected {
			if id == leader {
				continue
			}
			address.Store(leader + ":7000")
			v.Net.Reset(leader, id)
			time.Sleep(500 * time.Millisecond) // less than the heartbeat timeout
			synctest.Wait()
			if now := v.Nodes[leader].Status(); now.Term != term || now.Role != cluster.RoleLeader {
				t.Errorf("%s is %v in term %d, after %d, since %s takes it for dead", leader, now.Role, now.Term, term, id)
			}
			address.Store("")
			time.Sleep(time.Minute)
			synctest.Wait()
		}
	})
}
