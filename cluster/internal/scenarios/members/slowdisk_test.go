package members

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// leaderFirst returns the IDs of the members, beginning with the leader's.
func leaderFirst(c *clustertest.Cluster) []string {
	return append([]string{c.Leader()}, c.Followers()...)
}

// slowDisks gives each of the members the flush time at the same position, in milliseconds.
func slowDisks(c *clustertest.Cluster, ids []string, flushes ...int) {
	for i, id := range ids {
		c.SlowDisk(id, time.Duration(flushes[i])*time.Millisecond)
	}
}

// countWrites writes through node for d, one write at a time, and returns how many were acknowledged.
func countWrites(t *testing.T, node *cluster.Node, d time.Duration) (writes int) {
	ctx, cancel := context.WithTimeout(t.Context(), d)
	defer cancel()
	for ; ctx.Err() == nil; time.Sleep(100 * time.Millisecond) {
		if _, err := node.Apply(ctx, cluster.Add(tree.Path{"n"}, 1)); err == nil {
			writes++
		}
	}
	return writes
}

func TestSlowDisksOnAllMembersKeepTheLeader(t *testing.T) {
	tier.Long(t)
	for _, flushes := range [][]int{
		{5000, 2000, 2000}, {5000, 5000, 5000}, {2000, 5000, 5000}, {8000, 0, 2000}, {0, 5000, 8000},
		{5000, 2000, 2000, 2000, 2000}, {8000, 0, 0, 2000, 4000}, {0, 0, 5000, 5000, 5000}, {5000, 1000},
	} {
		t.Run(fmt.Sprint(flushes), func(t *testing.T) {
			if len(flushes) > 3 {
				tier.Slow(t)
			}
			clustertest.Run(t, len(flushes), func(t *testing.T, c *clustertest.Cluster) {
				ids := leaderFirst(c)
				node := c.Node(ids[0])
				term := node.Status().Term
				slowDisks(c, ids, flushes...)
				d := tier.Pick(time.Minute, 5*time.Minute)
				writes := countWrites(t, node, d)
				t.Logf("%d writes in %v", writes, d)
				if s := node.Status(); s.Term != term || s.Leader != ids[0] || writes < int(d/(20*time.Second)) {
					t.Errorf("%d writes in %v; the term went from %d to %d, and the leader is %q", writes, d, term, s.Term, s.Leader)
				}
			})
		})
	}
}

func TestSlowLeaderHandsOverToAFastQuorum(t *testing.T) {
	tier.Long(t)
	for _, flushes := range [][]int{{5000, 0, 0}, {15000, 300, 300}, {10000, 350, 350}, {8000, 700, 700}, {8000, 0, 0, 600, 600}, {5000, 2000, 50, 0, 100}} {
		t.Run(fmt.Sprint(flushes), func(t *testing.T) {
			clustertest.Run(t, len(flushes), func(t *testing.T, c *clustertest.Cluster) {
				ids := leaderFirst(c)
				node := c.Node(ids[2])
				term := node.Status().Term
				slowDisks(c, ids, flushes...)
				if writes, s := countWrites(t, node, 30*time.Second), node.Status(); s.Term != term+1 || writes < 15 {
					t.Errorf("%d writes; the term went from %d to %d", writes, term, s.Term)
				}
			})
		})
	}
}

// The followers store the awaited entry at once, and get no other that would show their new speed.
func TestLeaderKeepsOfficeIfIdleFollowersHaveBecomeSlow(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		node := c.Node(ids[0])
		scenarios.MustApply(t, node, cluster.Add(tree.Path{"n"}, 1))
		term := node.Status().Term
		c.SlowDisk(ids[0], 10*time.Second)
		time.AfterFunc(time.Second, func() { slowDisks(c, ids[1:], 2000, 2000) })
		if writes := countWrites(t, node, 35*time.Second); writes < 2 || node.Status().Term != term {
			t.Fatalf("%d writes; the term went from %d to %d", writes, term, node.Status().Term)
		}
		slowDisks(c, ids[1:], 0, 0)
		if writes := countWrites(t, c.Node(ids[1]), 20*time.Second); writes < 50 {
			t.Errorf("%d writes after the followers have recovered", writes)
		}
	})
}

// The leader cannot observe the disk of the voter that it does not reach.
func TestLeaderDoesNotYieldToASlowQuorumThatItCannotReach(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		c.Network().Cut(ids[0], ids[2])
		c.Network().Cut(ids[2], ids[0])
		slowDisks(c, ids, 5000, 0, 2000)
		if writes := countWrites(t, c.Node(ids[0]), time.Minute); writes < 5 {
			t.Errorf("%d writes", writes)
		}
	})
}

// Each leader's disk becomes slow as soon as it leads, so no hand-over helps.
func TestHandOversThatDoNotHelpBecomeRare(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		defer scenarios.KeepWriting(t, node)()
		elections := func(d time.Duration) uint64 {
			term := node.Status().Term
			for began := time.Now(); time.Since(began) < d; time.Sleep(250 * time.Millisecond) {
				for _, id := range c.IDs() {
					if c.SlowDisk(id, 0); c.Node(id).Status().Role == cluster.RoleLeader {
						c.SlowDisk(id, 4*time.Second)
					}
				}
			}
			return node.Status().Term - term
		}
		// Each node has its own pause, which starts over if the node has not led for long. Doubling from 15 s allows a
		// node four hand-overs in two minutes, and a constant pause would allow eight.
		if first, later := elections(2*time.Minute), elections(2*time.Minute); first < 3 || later > 3*4 {
			t.Errorf("%d elections in the first two minutes, and %d in the next", first, later)
		}
	})
}

func TestRequestedTransferWaitsForAnElectionThatCanBeWon(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		node := c.Node(ids[0])
		slowDisks(c, ids, 2000, 2000, 2000)
		// An attempt that meets one of the leader's checkpoints fails earlier, because the target lacks that entry.
		var failures error
		for range 3 {
			failures = errors.Join(failures, node.TransferLeadership(testcluster.Within(t, 1500*time.Millisecond), ids[1]))
		}
		if leader, _ := node.Leader(); leader != ids[0] || !strings.Contains(fmt.Sprint(failures), "to store a vote") {
			t.Fatalf("the leader is %q, and the transfers gave %v", leader, failures)
		}
		slowDisks(c, ids, 2000, 0, 0)
		if err := c.Node(ids[1]).TransferLeadership(testcluster.Within(t, 20*time.Second), ids[1]); err != nil {
			t.Error(err)
		}
	})
}

func TestRequestedTransferTakesOneElectionOnSlowDisks(t *testing.T) {
	for _, flushes := range [][]int{{350, 350, 350}, {900, 900, 900}, {1800, 1800, 1800}, {0, 1200, 0}} {
		t.Run(fmt.Sprint(flushes), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ids := leaderFirst(c)
				node := c.Node(ids[2])
				term := node.Status().Term
				slowDisks(c, ids, flushes...)
				defer scenarios.KeepWriting(t, node)()
				err := node.TransferLeadership(testcluster.Within(t, time.Minute), ids[1])
				if c.Advance(10 * time.Second); err != nil || node.Status().Leader != ids[1] || node.Status().Term != term+1 {
					t.Errorf("error %v; %q leads after %d elections", err, node.Status().Leader, node.Status().Term-term)
				}
			})
		})
	}
}

func TestSuccessorThatIsLostInASlowElectionIsReplaced(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		node := c.Node(ids[0])
		slowDisks(c, ids, 500, 500, 500)
		ctx := testcluster.Within(t, 5*time.Second)
		go node.TransferLeadership(ctx, ids[1])
		for node.Status().Role == cluster.RoleLeader {
			if time.Sleep(10 * time.Millisecond); ctx.Err() != nil {
				t.Fatal("the transfer did not begin")
			}
		}
		c.Partition(ids[1])
		slowDisks(c, ids, 0, 0, 0)
		if countWrites(t, node, 15*time.Second) == 0 {
			t.Error("the other voters elected no leader")
		}
	})
}

// Raft writes a configuration to the leader's disk before it is in the log, and does nothing else meanwhile.
func TestLeaderHandsOverWhileRaftWaitsForItsDisk(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		ids := leaderFirst(c)
		c.SlowDisk(ids[0], 15*time.Second)
		scenarios.Inside(c.Node(ids[0])).BeginAddMember("d", "d:7000")
		c.Advance(time.Millisecond)
		if _, err := c.Node(ids[1]).Apply(testcluster.Within(t, 6*time.Second), cluster.Add(tree.Path{"n"}, 1)); err != nil {
			t.Error(err)
		}
		c.SlowDisk(ids[0], 0)
		c.Advance(20 * time.Second)
	})
}

// The hand-over begins after about 4.5 s, and its election takes 3 s if the followers stay as fast.
// Otherwise any voter may win. If the slowest one wins after a split vote, only about 13 writes fit into the time.
func TestLeaderIsElectedIfDisksBecomeSlowerDuringAHandOver(t *testing.T) {
	tier.Long(t)
	for at := 4500 * time.Millisecond; at <= tier.Pick(5*time.Second, 8*time.Second); at += 250 * time.Millisecond {
		t.Run(fmt.Sprint(at), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				ids := leaderFirst(c)
				node := c.Node(ids[1])
				scenarios.MustApply(t, node, cluster.Add(tree.Path{"n"}, 1))
				slowDisks(c, ids, 4000, 500, 500)
				time.AfterFunc(at, func() { slowDisks(c, ids, 4000, 2000, 2000) })
				writes := countWrites(t, node, 2*time.Minute)
				if writes < 5 {
					t.Errorf("%d writes in two minutes, and the leader is %q", writes, node.Status().Leader)
				}
			})
		})
	}
}
