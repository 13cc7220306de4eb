package cluster_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
)

// TestClusterOfOneGrowsToThreeVoters also checks growth to five voters when that is configured.
func TestClusterOfOneGrowsToThreeVoters(t *testing.T) {
	inVirtualTime(t, 1, withToken, func(t *testing.T, v *virtual) {
		v.set(v.leader(), 1)
		v.join("b")
		time.Sleep(time.Minute)
		v.awaitMembers("a* b")
		v.join("c")
		v.awaitMembers("a* b* c*")
		v.join("d")
		v.join("e")
		time.Sleep(time.Minute)
		v.awaitMembers("a* b* c* d e")
		if err := v.nodes["e"].SetSettings(within(t, time.Minute), cluster.Settings{Voters: 5}); err != nil {
			t.Fatal(err)
		}
		v.awaitMembers("a* b* c* d* e*")
		v.set("e", 2)
		v.converged()
	})
}

// TestDeadVoterIsReplacedByEligibleNonvoter also checks that a node with Config.Nonvoter is not
// promoted, and that the dead member returns as a non-voter.
func TestDeadVoterIsReplacedByEligibleNonvoter(t *testing.T) {
	tier.Slow(t)
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leader()
		v.joined("d", func(cfg *cluster.Config) { cfg.Nonvoter = true })
		v.joined("e")
		v.stop("b")
		time.Sleep(cluster.DefaultReplaceAfter - time.Minute)
		v.awaitMembers("a* b* c* d e")
		time.Sleep(2 * time.Minute)
		v.awaitMembers("a* b c* d e*")
		v.start("b")
		v.set("b", 1)
		time.Sleep(time.Minute)
		v.awaitMembers("a* b c* d e*")
		v.converged()
	})
}

func TestLeaderReportsReplicationProgress(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		leader, away := v.leader(), v.follower()
		time.Sleep(5 * time.Second)
		v.net.Isolate(away)
		time.Sleep(time.Minute)
		for _, member := range v.nodes[leader].Members() {
			silent := time.Since(member.LastContact)
			if member.ID == away && (silent < 50*time.Second || silent > 70*time.Second) || member.ID != away && !member.Self && silent > 3*time.Second {
				t.Errorf("%s has last answered %v ago", member.ID, silent)
			}
		}
		v.net.HealAll()
		if err := v.nodes[leader].TransferLeadership(within(t, time.Minute), ""); err != nil {
			t.Fatal(err)
		}
		for _, member := range v.nodes[leader].Members() {
			if !member.LastContact.IsZero() || member.Behind > 0 {
				t.Errorf("a node that leads no more tells when %s has answered it", member.ID)
			}
		}
	})
}
