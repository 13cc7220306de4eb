package cluster_test

import (
	"context"
	"net"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/transport"
)

// TestLeaderThatDiesIsReplacedAtOnce checks that a member with all acknowledged writes takes over
// before the heartbeat timeout. One of the five members is already unreachable.
func TestLeaderThatDiesIsReplacedAtOnce(t *testing.T) {
	for members, limit := range map[int]time.Duration{3: 200 * time.Millisecond, 5: 600 * time.Millisecond} {
		inVirtualTime(t, members, nil, func(t *testing.T, v *virtual) {
			leader, behind := v.leader(), v.follower()
			for _, peer := range v.peers[3:] {
				if peer.ID != leader {
					v.net.Isolate(peer.ID)
					break
				}
			}
			v.set(leader, 1)
			v.net.Delay(leader, behind, 30*time.Millisecond)
			v.set(leader, 2)
			dead := v.take(leader)
			defer dead.Close()
			term, began := dead.Status().Term, time.Now()
			v.net.Crash(leader)
			v.set(behind, 3)
			if took := time.Since(began); took > limit {
				t.Errorf("of %d members none led for %v", members, took)
			}
			if now := v.nodes[behind].Status().Term; now != term+1 {
				t.Errorf("of %d members one was elected in term %d, after %d", members, now, term)
			}
			v.net.HealAll()
			v.converged()
		})
	}
}

// refusing is a network that refuses connections to one address.
type refusing struct {
	transport.Network
	address *atomic.Value
}

func (r refusing) Dial(ctx context.Context, address string) (net.Conn, error) {
	if r.address.Load() == address {
		return nil, syscall.ECONNREFUSED
	}
	return r.Network.Dial(ctx, address)
}

// TestLeaderThatOneMemberTakesForDeadStays tries each follower as the member that cannot connect.
func TestLeaderThatOneMemberTakesForDeadStays(t *testing.T) {
	rejected := map[string]*atomic.Value{"a": {}, "b": {}, "c": {}}
	refuse := func(cfg *cluster.Config) { cfg.Network = refusing{cfg.Network, rejected[cfg.ID]} }
	inVirtualTime(t, 3, refuse, func(t *testing.T, v *virtual) {
		leader := v.leader()
		term := v.nodes[leader].Status().Term
		for id, address := range rejected {
			if id == leader {
				continue
			}
			address.Store(leader + ":7000")
			v.net.Reset(leader, id)
			time.Sleep(500 * time.Millisecond) // less than the heartbeat timeout
			synctest.Wait()
			if now := v.nodes[leader].Status(); now.Term != term || now.Role != cluster.RoleLeader {
				t.Errorf("%s is %v in term %d, after %d, since %s takes it for dead", leader, now.Role, now.Term, term, id)
			}
			address.Store("")
			time.Sleep(time.Minute)
			synctest.Wait()
		}
	})
}
