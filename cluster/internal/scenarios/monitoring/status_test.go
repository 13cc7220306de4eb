package monitoring

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestNodeIsReadyWhenWaitReadyReturns(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		for id, node := range v.Nodes {
			if node.Status().Ready {
				t.Errorf("%s is ready before there is a leader", id)
			}
		}
		for id, node := range v.Nodes {
			if err := node.WaitReady(testcluster.Within(t, time.Minute)); err != nil {
				t.Fatal(err)
			}
			if !node.Status().Ready {
				t.Errorf("%s is not ready after WaitReady", id)
			}
		}
		id := v.Follower()
		v.Net.Isolate(id)
		time.Sleep(5 * time.Second)
		if v.Nodes[id].Status().Ready {
			t.Error("a node without a leader is ready")
		}
	})
}

func TestAllNodesReportTheSameMembersAndLeader(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		for id, node := range v.Nodes {
			members := node.Members()
			if len(members) != 3 {
				t.Fatalf("%s tells %d members", id, len(members))
			}
			for i, member := range members {
				member.LastContact, member.Behind = time.Time{}, 0 // set only on the leader
				want := cluster.Member{ID: v.Peers[i].ID, Address: v.Peers[i].Address, Voter: true, Leader: v.Peers[i].ID == leader, Self: v.Peers[i].ID == id}
				if member != want {
					t.Errorf("%s tells %+v, want %+v", id, member, want)
				}
			}
			if role := node.Status().Role; (role == cluster.RoleLeader) != (id == leader) {
				t.Errorf("%s is %s, and %s leads", id, role, leader)
			}
		}
	})
}

func TestEachThresholdTriggersASnapshot(t *testing.T) {
	tier.Slow(t)
	never := func(cfg *cluster.Config) {
		cfg.SnapshotEntries, cfg.SnapshotBytes, cfg.SnapshotAge = 1<<40, 1<<40, 1<<60
	}
	for name, test := range map[string]struct {
		set  func(cfg *cluster.Config)
		want bool
	}{
		"none":    {func(*cluster.Config) {}, false},
		"entries": {func(cfg *cluster.Config) { cfg.SnapshotEntries = 8 }, true},
		"bytes":   {func(cfg *cluster.Config) { cfg.SnapshotBytes = 128 }, true},
		"age":     {func(cfg *cluster.Config) { cfg.SnapshotAge = 10 * time.Second }, true},
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 1, func(cfg *cluster.Config) { never(cfg); test.set(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
				node := v.Nodes[v.Leader()]
				for i := range 20 {
					if _, err := node.Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, i); err != nil {
						t.Fatal(err)
					}
				}
				scenarios.AwaitIdle()
				taken := node.Status().SnapshotIndex
				if (taken > 0) != test.want {
					t.Errorf("the last snapshot ends with entry %d", taken)
				}
				time.Sleep(time.Hour)
				if again := node.Status().SnapshotIndex; again != taken {
					t.Errorf("without further entries there was another snapshot, to entry %d", again)
				}
			})
		})
	}
}
