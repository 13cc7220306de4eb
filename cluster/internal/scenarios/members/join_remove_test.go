package members

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestInstanceJoinsARunningCluster(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Set(v.Leader(), 1)
		d := v.Joined("d")
		v.AwaitMembers("a* b* c* d")
		v.Set("d", 2)
		v.Converged()
		if err := d.PromoteMember(testcluster.Within(t, time.Minute), "d"); err != nil {
			t.Fatal(err)
		}
		v.AwaitMembers("a* b* c* d*")
		for range 2 { // a restart uses the same call, even with no other node running
			v.StopAll()
			v.Join("d")
			for _, peer := range v.Peers {
				v.Start(peer.ID)
			}
			v.AwaitMembers("a* b* c* d*")
			v.Set("d", 3)
			v.Converged()
		}
	})
}

func TestChangeOfTheMembersIsSeenWhereItWasMade(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		for id, node := range v.Nodes {
			if err := node.DemoteMember(testcluster.Within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
			if reported := testcluster.Suffrage(node); reported != "a* b* c" {
				t.Errorf("after c lost its vote through %s, that tells %s", id, reported)
			}
			if err := node.PromoteMember(testcluster.Within(t, time.Minute), "c"); err != nil {
				t.Fatal(err)
			}
			if reported := testcluster.Suffrage(node); reported != "a* b* c*" {
				t.Errorf("after c got its vote through %s, that tells %s", id, reported)
			}
		}
	})
}

func TestJoiningIsDenied(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		time.Sleep(time.Second)
		before := v.Nodes["a"].Status().CommitIndex
		for name, test := range map[string]struct {
			edit func(*cluster.Config)
			want error
			text string
		}{
			"with a wrong token":   {func(cfg *cluster.Config) { cfg.JoinToken = "a guess" }, cluster.ErrJoinDenied, "JoinToken does not match"},
			"to another cluster":   {func(cfg *cluster.Config) { cfg.Cluster = "blue" }, cluster.ErrJoinDenied, `"gstate", not "blue"`},
			"as a voter":           {func(cfg *cluster.Config) { cfg.ID = "b" }, cluster.ErrExists, "remove the member first"},
			"at another's address": {func(cfg *cluster.Config) { cfg.Advertise = "b:7000" }, cluster.ErrInvalid, `already used by member "b"`},
		} {
			cfg := cluster.Config{
				ID: "d", Advertise: "d:7000", Listen: "d:7000", Join: []string{"a:7000"}, JoinToken: testcluster.JoinToken,
				Dir: t.TempDir(), Network: v.Net.Host("d"),
			}
			test.edit(&cfg)
			node, err := cluster.Open(testcluster.Within(t, time.Minute), cfg)
			if err == nil {
				node.Close()
			}
			if !errors.Is(err, test.want) || !strings.Contains(err.Error(), test.text) || strings.Contains(err.Error(), cfg.JoinToken) {
				t.Errorf("%s: %v", name, err)
			}
		}
		v.AwaitMembers("a* b* c*")
		if after := v.Nodes["a"].Status().CommitIndex; after != before {
			t.Errorf("%d entries were written for those who may not join", after-before)
		}
	})
}

func TestOpenWithJoinWaitsForTheClusterUntilItsContextEnds(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Leader()
		v.Net.Isolate("a")
		cfg := cluster.Config{
			ID: "d", Advertise: "d:7000", Join: []string{"a:7000"}, JoinToken: testcluster.JoinToken, Dir: t.TempDir(), Network: v.Net.Host("d"),
		}
		v.Net.Cut("d", "a")
		for _, discover := range []func(context.Context) ([]string, error){
			nil,
			func(context.Context) ([]string, error) { return nil, nil },
		} {
			if cfg.Discover = discover; discover != nil {
				cfg.Join = nil
			}
			began := time.Now()
			_, err := cluster.Open(testcluster.Within(t, time.Minute), cfg)
			if took := time.Since(began); !errors.Is(err, context.DeadlineExceeded) || strings.Contains(err.Error(), "%!") || took != time.Minute {
				t.Errorf("%v after %v, want the context's error", err, took)
			}
		}
	})
}

func TestMemberIsRemovedWhileItRuns(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		for _, remove := range []string{v.Follower(), v.Leader()} {
			if len(v.Nodes) == 2 {
				remove = v.Leader()
			}
			for range 2 {
				if err := v.Nodes[remove].RemoveMember(testcluster.Within(t, time.Minute), remove); err != nil && !errors.Is(err, cluster.ErrClosed) {
					t.Fatalf("removing %s: %v", remove, err)
				}
			}
			select {
			case <-v.Nodes[remove].Done():
			case <-time.After(time.Minute):
				t.Fatalf("%s is still running", remove)
			}
			if err := v.Nodes[remove].Err(); !errors.Is(err, cluster.ErrRemoved) {
				t.Errorf("%s ended with %v", remove, err)
			}
			v.Stop(remove)
			v.Set(v.Leader(), 1)
		}
		last := v.Leader()
		if err := v.Nodes[last].RemoveMember(testcluster.Within(t, time.Minute), last); !errors.Is(err, cluster.ErrMajority) {
			t.Errorf("removing the last voter: %v", err)
		}
		v.AwaitMembers(last + "*")
	})
}

// TestMemberThatWasRemovedWhileItWasAwayLearnsSo also checks that the removed member does not
// disrupt the others with elections.
func TestMemberThatWasRemovedWhileItWasAwayLearnsSo(t *testing.T) {
	for name, lost := range map[string]bool{"with its log": false, "with an empty directory": true} {
		t.Run(name, func(t *testing.T) {
			testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
				id := v.Follower()
				v.Stop(id)
				leader := v.Leader()
				if err := v.Nodes[leader].RemoveMember(testcluster.Within(t, time.Minute), id); err != nil {
					t.Fatal(err)
				}
				if lost {
					delete(v.Disks, id)
				}
				term := v.Nodes[leader].Status().Term
				mustLearnOfItsRemoval(v, v.Start(id))
				v.Stop(id)
				if now := v.Nodes[leader].Status(); now.Term != term || now.Role != cluster.RoleLeader {
					t.Errorf("%s is %s in term %d, and was the leader in %d", leader, now.Role, now.Term, term)
				}
			})
		})
	}
}

func mustLearnOfItsRemoval(v *testcluster.Virtual, node *cluster.Node) {
	v.T.Helper()
	select {
	case <-node.Done():
	case <-time.After(time.Minute):
		v.T.Fatal("the node is still running")
	}
	if err := node.Err(); !errors.Is(err, cluster.ErrRemoved) {
		v.T.Errorf("it ended with %v", err)
	}
}

// TestMemberThatWasRemovedFindsTheOthersByDiscovery covers a removed member whose known peers have
// all been replaced, at new addresses.
func TestMemberThatWasRemovedFindsTheOthersByDiscovery(t *testing.T) {
	tier.Long(t)
	tune, _ := scenarios.OnDisk(t)
	testcluster.Run(t, 3, func(cfg *cluster.Config) { tune(cfg); testcluster.WithToken(cfg) }, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Stop("c")
		for _, id := range []string{"x", "y"} {
			if err := v.Joined(id).PromoteMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		for _, id := range []string{"c", "b", "a"} {
			if err := v.Nodes["x"].RemoveMember(testcluster.Within(t, time.Minute), id); err != nil {
				t.Fatal(err)
			}
		}
		v.Stop("a")
		v.Stop("b")
		former := v.Tune
		v.Tune = func(cfg *cluster.Config) {
			former(cfg)
			cfg.Discover = func(context.Context) ([]string, error) { return []string{"y:7000"}, nil }
		}
		mustLearnOfItsRemoval(v, v.Start("c"))
	})
}

func TestLeadershipIsTransferredToTheMemberThatIsNamed(t *testing.T) {
	testcluster.Run(t, 5, nil, func(t *testing.T, v *testcluster.Virtual) {
		for _, peer := range v.Peers {
			v.Leader()
			if err := v.Nodes["c"].TransferLeadership(testcluster.Within(t, time.Minute), peer.ID); err != nil {
				t.Fatal(err)
			}
			if leader := v.Leader(); leader != peer.ID {
				t.Errorf("%s leads, not %s", leader, peer.ID)
			}
		}
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, time.Minute), "x"); !errors.Is(err, cluster.ErrNotFound) {
			t.Errorf("to nobody: %v", err)
		}
	})
}

func TestTwoDozenNonvotersFollowAndHoldUpNoWrite(t *testing.T) {
	tier.Long(t)
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		leader := v.Leader()
		var readers []string
		for i := range 24 {
			readers = append(readers, fmt.Sprint("r", i))
			v.Join(readers[i], func(cfg *cluster.Config) { cfg.Nonvoter = true })
		}
		v.Set(readers[23], 1)
		v.Net.Partition([]string{"a", "b", "c"}, readers)
		if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Millisecond), tree.Path{"n"}, 2); err != nil {
			t.Errorf("without them: %v", err)
		}
		v.Net.HealAll()
		v.Converged()
	})
}

func TestNodeRestartedWithoutAQuorumCountsTheVotersOfItsElections(t *testing.T) {
	testcluster.Run(t, 1, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		v.Joined("b")
		v.Joined("c")
		v.AwaitMembers("a* b* c*")
		v.StopAll()
		node := v.Join("c")
		v.MustHaveNoLeader()
		if why := node.Status().NotReady; !strings.Contains(why.Error(), "1 of 3 voters") {
			t.Errorf("the node is not ready because of %q", why)
		}
	})
}
