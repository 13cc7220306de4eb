package cluster_test

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

// A node opens a session before its first write, and that takes longer than Config.LeaderWait here.
func TestFirstWriteOfANodeSucceedsOnSlowDisks(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		nodes := []*cluster.Node{openMirrorOn(t, c, "mirror"), c.Node(c.Leader()), c.Node(c.Followers()[0])}
		slowDisks(c, c.IDs(), 7000, 7000, 7000)
		for _, node := range nodes {
			if _, err := node.Apply(within(t, time.Minute), cluster.Add(path("n"), 1)); err != nil {
				t.Errorf("%s: %v", node.Status().ID, err)
			}
		}
	}, acceptMirrors)
}

// delayedStore is a store in memory whose writes take a fixed time.
type delayedStore struct {
	*raft.InmemStore
	flush *atomic.Int64
}

func (s delayedStore) wait() {
	if d := time.Duration(s.flush.Load()); d > 0 {
		time.Sleep(d)
	}
}

func (s delayedStore) StoreLogs(logs []*raft.Log) error {
	s.wait()
	return s.InmemStore.StoreLogs(logs)
}
func (s delayedStore) Set(key, value []byte) error { s.wait(); return s.InmemStore.Set(key, value) }

// withFlushes runs a test on n initial members that others can join. slow sets the flush time of any node.
func withFlushes(t *testing.T, n int, test func(t *testing.T, v *virtual, slow func(id string, flush time.Duration))) {
	flushes := map[string]*atomic.Int64{}
	for id := range strings.SplitSeq("abcde", "") {
		flushes[id] = new(atomic.Int64)
	}
	inVirtualTime(t, n, func(cfg *cluster.Config) {
		withToken(cfg)
		cfg.ReplaceAfter = 15 * time.Second
		stores, flush := cfg.Tune, flushes[cfg.ID]
		cfg.Tune = func(e *cluster.Engine) {
			stores(e)
			store := delayedStore{e.Logs.(*raft.InmemStore), flush}
			e.Logs, e.Stable = store, store
		}
	}, func(t *testing.T, v *virtual) {
		v.leader()
		test(t, v, func(id string, flush time.Duration) { flushes[id].Store(int64(flush)) })
		for _, flush := range flushes {
			flush.Store(0)
		}
		time.Sleep(10 * time.Second)
	})
}

func TestDeadVoterKeepsItsVoteUntilASpareCanTakeIt(t *testing.T) {
	withFlushes(t, 3, func(t *testing.T, v *virtual, slow func(string, time.Duration)) {
		leader, dead := v.nodes[v.leader()], v.follower()
		v.joined("d")
		slow("d", 3*time.Second)
		defer keepWriting(t, leader)()
		v.stop(dead)
		if time.Sleep(40 * time.Second); suffrage(leader) != "a* b* c* d" {
			t.Fatalf("with a spare that cannot keep up, the members are %s", suffrage(leader))
		}
		v.joined("e")
		if time.Sleep(20 * time.Second); suffrage(leader) != strings.Replace("a* b* c* d e*", dead+"*", dead, 1) {
			t.Errorf("with a second spare, the members are %s", suffrage(leader))
		}
	})
}

func TestDeadVoterIsReplacedWhenAllDisksAreEquallySlow(t *testing.T) {
	for _, flush := range []time.Duration{2 * time.Second, 5 * time.Second} {
		withFlushes(t, 3, func(t *testing.T, v *virtual, slow func(string, time.Duration)) {
			leader, dead := v.nodes[v.leader()], v.follower()
			v.joined("d")
			for id := range v.nodes {
				slow(id, flush)
			}
			defer keepWriting(t, leader)()
			v.stop(dead)
			time.Sleep(time.Minute)
			v.awaitMembers(strings.Replace("a* b* c* d*", dead+"*", dead, 1))
		})
	}
}

func TestPromotionDoesNotMakeAFastClusterDependOnSlowDisks(t *testing.T) {
	withFlushes(t, 1, func(t *testing.T, v *virtual, slow func(string, time.Duration)) {
		for _, id := range []string{"b", "c"} {
			v.joined(id)
			slow(id, 2*time.Second)
		}
		if time.Sleep(time.Minute); suffrage(v.nodes["a"]) != "a* b c" {
			t.Fatalf("the members are %s", suffrage(v.nodes["a"]))
		}
		slow("c", 0)
		v.awaitMembers("a* b* c*")
	})
}

func TestMirrorKeepsWritingWhenAllMembersAreSlow(t *testing.T) {
	for _, flushes := range [][]int{{2000, 2000, 2000}, {3000, 3000, 3000}, {4000, 4000, 4000}, {6000, 6000, 6000}, {5000, 2000, 2000}, {2000, 3000, 4000}} {
		t.Run(fmt.Sprint(flushes), func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m, ids := openMirrorOn(t, c, "mirror"), leaderFirst(c)
				slowDisks(c, ids, flushes...)
				onMember := make(chan int)
				go func() { onMember <- countWrites(t, c.Node(ids[1]), 3*time.Minute) }()
				writes, want := countWrites(t, m, 3*time.Minute), <-onMember
				t.Logf("%d writes through the mirror, %d through a follower, %v moves", writes, want, metricValue(m, "gstate_mirror_moves_total"))
				if writes < want*2/3 || want == 0 {
					t.Errorf("%d writes through the mirror, and %d through a follower", writes, want)
				}
			}, acceptMirrors)
		})
	}
}

func TestMirrorFollowsALaggingMemberIfThereIsNoOther(t *testing.T) {
	for _, when := range []string{"it starts", "its member is cut off"} {
		t.Run(when, func(t *testing.T) {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				m := openMirrorOn(t, c, "first")
				slowDisks(c, c.IDs(), 7000, 7000, 7000)
				defer keepWriting(t, c.Node(c.Leader()))()
				c.Advance(20 * time.Second)
				if when == "it starts" {
					var err error
					if m, err = cluster.Open(within(t, time.Minute), mirrorConfig(c, "second")); err != nil {
						t.Fatal(err)
					}
					defer m.Close()
				} else {
					c.Partition(m.Status().Upstream)
				}
				if writes := countWrites(t, m, 90*time.Second); writes == 0 {
					t.Errorf("the mirror served no write: %+v", m.Status())
				}
			}, acceptMirrors)
		})
	}
}
