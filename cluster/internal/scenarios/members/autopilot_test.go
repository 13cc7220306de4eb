package members

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// TestClusterOfOneGrowsToThreeVoters also checks growth to five voters when that is configured.
func TestClusterOfOneGrowsToThreeVoters(t *testing.T) {
	testcluster.Run(t, 1, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		v.Join("b")
		time.Sleep(time.Minute)
		v.AwaitMembers("a* b")
		v.Join("c")
		v.AwaitMembers("a* b* c*")
		v.Join("d")
		v.Join("e")
		time.Sleep(time.Minute)
		v.AwaitMembers("a* b* c* d e")
		if err := v.Nodes["e"].SetSettings(testcluster.Within(t, time.Minute), cluster.Settings{Voters: 5}); err != nil {
			t.Fatal(err)
		}
		v.AwaitMembers("a* b* c* d* e*")
		v.Set("e", 2)
		v.Converged()
	})
}

// TestDeadVoterIsReplacedByEligibleNonvoter also checks that a node with Config.Nonvoter is not
// promoted, and that the dead member returns as a non-voter.
func TestDeadVoterIsReplacedByEligibleNonvoter(t *testing.T) {
	tier.Slow(t)
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		v.Joined("d", func(cfg *cluster.Config) { cfg.Nonvoter = true })
		v.Joined("e")
		v.Stop("b")
		time.Sleep(cluster.DefaultReplaceAfter - time.Minute)
		v.AwaitMembers("a* b* c* d e")
		time.Sleep(2 * time.Minute)
		v.AwaitMembers("a* b c* d e*")
		v.Start("b")
		v.Set("b", 1)
		time.Sleep(time.Minute)
		v.AwaitMembers("a* b c* d e*")
		v.Converged()
	})
}

func TestLeaderReportsReplicationProgress(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader, away := v.Leader(), v.Follower()
		time.Sleep(5 * time.Second)
		v.Net.Isolate(away)
		time.Sleep(time.Minute)
		for _, member := range v.Nodes[leader].Members() {
			silent := time.Since(member.LastContact)
			if member.ID == away && (silent < 50*time.Second || silent > 70*time.Second) || member.ID != away && !member.Self && silent > 3*time.Second {
				t.Errorf("%s has last answered %v ago", member.ID, silent)
			}
		}
		v.Net.HealAll()
		if err := v.Nodes[leader].TransferLeadership(testcluster.Within(t, time.Minute), ""); err != nil {
			t.Fatal(err)
		}
		for _, member := range v.Nodes[leader].Members() {
			if !member.LastContact.IsZero() || member.Behind > 0 {
				t.Errorf("a node that leads no more tells when %s has answered it", member.ID)
			}
		}
	})
}
