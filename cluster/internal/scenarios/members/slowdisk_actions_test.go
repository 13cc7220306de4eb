package members

import (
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

// A node opens a session before its first write, and that takes longer than Config.LeaderWait here.
func TestFirstWriteOfANodeSucceedsOnSlowDisks(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		nodes := []*cluster.Node{scenarios.OpenMirrorOn(t, c, "mirror"), c.Node(c.Leader()), c.Node(c.Followers()[0])}
		slowDisks(c, c.IDs(), 7000, 7000, 7000)
		for _, node := range nodes {
			if _, err := node.Apply(testcluster.Within(t, time.Minute), cluster.Add(tree.Path{"n"}, 1)); err != nil {
				t.Errorf("%s: %v", node.Status().ID, err)
			}
		}
	}, scenarios.AcceptMirrors)
}

// withFlushes runs a test on n initial members that others can join. slow sets the flush time of any node.
func withFlushes(t *testing.T, n int, test func(t *testing.T, v *testcluster.Virtual, slow func(id string, flush time.Duration))) {
	testcluster.Run(t, n, func(cfg *cluster.Config) {
		testcluster.WithToken(cfg)
		cfg.ReplaceAfter = 15 * time.Second
	}, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		test(t, v, func(id string, flush time.Duration) { v.Disk(id).SetFlush(flush) })
		for _, disk := range v.Disks {
			disk.SetFlush(0)
		}
		time.Sleep(10 * time.Second)
	})
}

func TestDeadVoterKeepsItsVoteUntilASpareCanTakeIt(t *testing.T) {
	withFlushes(t, 3, func(t *testing.T, v *testcluster.Virtual, slow func(string, time.Duration)) {
		leader, dead := v.Nodes[v.Leader()], v.Follower()
		v.Joined("d")
		slow("d", 3*time.Second)
		defer scenarios.KeepWriting(t, leader)()
		v.Stop(dead)
		if time.Sleep(40 * time.Second); testcluster.Suffrage(leader) != "a* b* c* d" {
			t.Fatalf("with a spare that cannot keep up, the members are %s", testcluster.Suffrage(leader))
		}
		v.Joined("e")
		if time.Sleep(20 * time.Second); testcluster.Suffrage(leader) != strings.Replace("a* b* c* d e*", dead+"*", dead, 1) {
			t.Errorf("with a second spare, the members are %s", testcluster.Suffrage(leader))
		}
	})
}

func TestDeadVoterIsReplacedWhenAllDisksAreEquallySlow(t *testing.T) {
	for _, flush := range []time.Duration{2 * time.Second, 5 * time.Second} {
		withFlushes(t, 3, func(t *testing.T, v *testcluster.Virtual, slow func(string, time.Duration)) {
			leader, dead := v.Nodes[v.Leader()], v.Follower()
			v.Joined("d")
			for id := range v.Nodes {
				slow(id, flush)
			}
			defer scenarios.KeepWriting(t, leader)()
			v.Stop(dead)
			time.Sleep(time.Minute)
			v.AwaitMembers(strings.Replace("a* b* c* d*", dead+"*", dead, 1))
		})
	}
}

func TestPromotionDoesNotMakeAFastClusterDependOnSlowDisks(t *testing.T) {
	withFlushes(t, 1, func(t *testing.T, v *testcluster.Virtual, slow func(string, time.Duration)) {
		for _, id := range []string{"b", "c"} {
			v.Joined(id)
			slow(id, 2*time.Second)
		}
		if time.Sleep(time.Minute); testcluster.Suffrage(v.Nodes["a"]) != "a* b c" {
			t.Fatalf("the members are %s", testcluster.Suffrage(v.Nodes["a"]))
		}
		slow("c", 0)
		v.AwaitMembers("a* b* c*")
	})
}

func TestMirrorKeepsWritingWhenAllMembersAreSlow(t *testing.T) {
	tier.Long(t)
	for _, flushes := range [][]int{{2000, 2000, 2000}, {3000, 3000, 3000}, {4000, 4000, 4000}, {6000, 6000, 6000}, {5000, 2000, 2000}, {2000, 3000, 4000}} {
		t.Run(fmt.Sprint(flushes), func(t *testing.T) {
			if flushes[0] < 5000 {
				tier.Slow(t)
			}
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m, ids := scenarios.OpenMirrorOn(t, c, "mirror"), leaderFirst(c)
				slowDisks(c, ids, flushes...)
				onMember := make(chan int)
				go func() { onMember <- countWrites(t, c.Node(ids[1]), 3*time.Minute) }()
				writes, want := countWrites(t, m, 3*time.Minute), <-onMember
				t.Logf("%d writes through the mirror, %d through a follower, %v moves", writes, want, scenarios.MetricValue(m, "gstate_mirror_moves_total"))
				if writes < want*2/3 || want == 0 {
					t.Errorf("%d writes through the mirror, and %d through a follower", writes, want)
				}
			}, scenarios.AcceptMirrors)
		})
	}
}

func TestMirrorFollowsALaggingMemberIfThereIsNoOther(t *testing.T) {
	tier.Long(t)
	for _, when := range []string{"it starts", "its member is cut off"} {
		t.Run(when, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m := scenarios.OpenMirrorOn(t, c, "first")
				slowDisks(c, c.IDs(), 7000, 7000, 7000)
				defer scenarios.KeepWriting(t, c.Node(c.Leader()))()
				c.Advance(20 * time.Second)
				if when == "it starts" {
					var err error
					if m, err = cluster.Open(testcluster.Within(t, time.Minute), scenarios.MirrorConfig(c, "second")); err != nil {
						t.Fatal(err)
					}
					defer m.Close()
				} else {
					c.Partition(m.Status().Upstream)
				}
				if writes := countWrites(t, m, 90*time.Second); writes == 0 {
					t.Errorf("the mirror served no write: %+v", m.Status())
				}
			}, scenarios.AcceptMirrors)
		})
	}
}
