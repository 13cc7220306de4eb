package startup

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

func wantCountInTree(t *testing.T, node *cluster.Node, want int64) {
	t.Helper()
	item, _ := node.Tree().Get(storedCount)
	got := item.Value().Int()
	if got != want {
		t.Fatalf("Tree has the count %d, want %d", got, want)
	}
}

func TestTreeHasTheStoredStateWithoutQuorum(t *testing.T) {
	tier.Long(t)
	for name, tune := range map[string]func(*cluster.Config){
		"memory": nil, "bolt": inDirs(t.TempDir(), nil, false),
		"snapshots": func(cfg *cluster.Config) { cfg.SnapshotEntries, cfg.TrailingLogs = 2, 1 },
	} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
				countUp(v, 20)
				time.Sleep(2 * time.Second)
				countUp(v, 7)
				want := v.Nodes["a"].Status()
				for range 2 { // a run without a quorum keeps the state for the next one
					v.StopAll()
					wantCountInTree(t, v.Start("a"), 27)
					time.Sleep(3 * time.Second)
				}
				node := v.Nodes["a"]
				checkNotReady(t, node)
				s := node.Status()
				if s.Ready || s.ServesStoredState || s.Items != want.Items || s.Revision != want.Revision {
					t.Errorf("status without a quorum: %+v", s)
				}
				_, err := node.Apply(t.Context(), cluster.Add(storedCount, 100))
				if !errors.Is(err, cluster.ErrNoLeader) {
					t.Errorf("a write: %v, want ErrNoLeader", err)
				}
				v.Start("b")
				v.MustApply("a", cluster.Add(storedCount, 1))
				wantCount(t, node, 28)
			})
		})
	}
}

func TestTreeOmitsAnUncommittedTail(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		countUp(v, 5)
		time.Sleep(1100 * time.Millisecond)
		before, _ := v.Disk("a").Logs.LastIndex()
		v.Kill("b")
		v.Kill("c")
		_, err := v.Nodes["a"].Apply(testcluster.Within(t, 3*time.Second), cluster.Add(storedCount, 100))
		last, _ := v.Disk("a").Logs.LastIndex()
		if err == nil || last == before {
			t.Fatalf("the write left no uncommitted entry: %v", err)
		}
		v.StopAll()
		v.Start("b")
		v.Start("c")
		countUp(v, 1)
		v.Net.Isolate("a")
		node := v.Start("a")
		wantCountInTree(t, node, 5)
		v.Net.HealAll()
		v.Converged()
		wantCountInTree(t, node, 6)
	})
}

func TestTreeDoesNotGoBackWhenTheClusterHasLostWrites(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		loseWrites(t, v)
		v.Net.Isolate("a")
		node := v.Start("a")
		wantCountInTree(t, node, 83)
		v.Net.HealAll()
		time.Sleep(time.Minute)
		if node.Err() == nil {
			t.Error("the member runs with writes that the cluster does not have")
		}
		wantCountInTree(t, node, 83)
		v.Stop("a")
		wantCount(t, v.Start("a"), 4)
	})
}

func TestRestartWithoutQuorumListsThePresentVoters(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Joined("d")
		err := v.Nodes["a"].PromoteMember(t.Context(), "d")
		if err != nil {
			t.Fatal(err)
		}
		v.AwaitMembers("a* b* c* d*")
		v.StopAll()
		got := testcluster.Suffrage(v.Start("a"))
		if got != "a* b* c* d*" {
			t.Errorf("the members are %s", got)
		}
	})
}
