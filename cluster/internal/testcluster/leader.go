package testcluster

import (
	"time"
)

// Leader waits until every node knows the same leader, and returns its id.
func (v *Virtual) Leader() string {
	v.T.Helper()
	for range 100 {
		seen := make(map[string]int)
		for _, node := range v.Nodes {
			if id, ok := node.Leader(); ok {
				seen[id]++
			}
		}
		for id, n := range seen {
			if n == len(v.Nodes) && v.Nodes[id] != nil {
				v.Settle()
				return id
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
	v.T.Fatal("no leader in ten virtual seconds")
	return ""
}

// Settle gives nodes that have only just learned of the leader a moment to catch up. A watch that
// starts before then misses the state before the next write.
func (v *Virtual) Settle() {
	for _, node := range v.Nodes {
		_ = node.WaitReady(Within(v.T, 100*time.Millisecond)) // a test may keep a node from becoming ready
	}
}

// LeadBy makes node id the leader. The current leader transfers leadership to any reachable voter
// when it stops, so LeadBy leaves only id reachable. The network must not be partitioned already.
func (v *Virtual) LeadBy(id string) {
	v.T.Helper()
	for range 50 {
		leader := v.Leader()
		if leader == id {
			return
		}
		for _, peer := range v.Peers {
			if peer.ID != id && peer.ID != leader {
				v.Net.Cut(leader, peer.ID)
				v.Net.Cut(peer.ID, leader)
			}
		}
		v.Stop(leader)
		v.Net.HealAll()
		v.Start(leader)
		time.Sleep(5 * time.Second)
	}
	v.T.Fatalf("%s does not lead after 50 elections", id)
}

// Follower returns the ID of a follower.
func (v *Virtual) Follower() string {
	v.T.Helper()
	leader := v.Leader()
	for _, peer := range v.Peers {
		if peer.ID != leader && v.Nodes[peer.ID] != nil {
			return peer.ID
		}
	}
	v.T.Fatal("no follower")
	return ""
}

// OtherThan returns the ID of a node other than id.
func (v *Virtual) OtherThan(id string) string {
	for _, peer := range v.Peers {
		if peer.ID != id {
			return peer.ID
		}
	}
	return ""
}

// MustHaveNoLeader checks that no leader is elected within many election timeouts.
func (v *Virtual) MustHaveNoLeader() {
	v.T.Helper()
	time.Sleep(time.Minute)
	for id, node := range v.Nodes {
		if leader, ok := node.Leader(); ok {
			v.T.Errorf("%s follows %s", id, leader)
		}
	}
}
