package members

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// TestRemovedMemberNeitherWritesNorLeads covers both existing and new connections.
func TestRemovedMemberNeitherWritesNorLeads(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		scenarios.AwaitIdle()
		ctx, leader, id := testcluster.Within(t, time.Minute), v.Leader(), v.Follower()
		removed, command := v.Nodes[id], protocol.AppendCommand(nil, protocol.KindOpenSession, protocol.Header{}, nil)
		scenarios.Inside(removed).ClaimTerm(ctx, leader, 1) // a stale term; this only opens a connection
		if err := scenarios.Inside(removed).Forward(ctx, leader, command); err != nil {
			t.Fatal(err)
		}
		if err := v.Nodes[leader].RemoveMember(ctx, id); err != nil {
			t.Fatal(err)
		}
		if err := scenarios.Inside(removed).Forward(ctx, leader, command); err == nil || !strings.Contains(err.Error(), "is not a member") {
			t.Errorf("a write of who was removed: %v", err)
		}
		term := v.Nodes[leader].Status().Term
		for range 4 { // more than the pooled connections
			scenarios.Inside(removed).ClaimTerm(ctx, leader, term+7)
		}
		synctest.Wait()
		if got := v.Nodes[leader].Status().Term; got != term {
			t.Errorf("who was removed has brought the leader from term %d to %d", term, got)
		}
	})
}

// TestMemberFollowsALeaderThatJoinedWhileItWasAway covers a leader that is missing from the
// member's configuration.
func TestMemberFollowsALeaderThatJoinedWhileItWasAway(t *testing.T) {
	tier.Slow(t)
	for _, candidate := range []bool{false, true} {
		testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
			v.LeadBy("a")
			scenarios.AwaitIdle()
			ctx := testcluster.Within(t, time.Hour)
			v.Net.Partition([]string{"a", "b", "d"}, []string{"c"})
			if candidate {
				scenarios.Inside(v.Nodes["c"]).LoseTransfer(ctx, "b")
			}
			v.Joined("d")
			if err := errors.Join(v.Nodes["a"].PromoteMember(ctx, "d"), v.Nodes["a"].TransferLeadership(ctx, "d")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			v.Net.HealAll()
			time.Sleep(time.Minute)
			if leader, _ := v.Nodes["c"].Leader(); leader != "d" {
				t.Errorf("c follows %q; it was a candidate: %v", leader, candidate)
			}
		})
	}
}

// TestMemberThatLeavesTakesItsEphemeralItemsAlong checks that Leave deletes the items while the
// node may still write, even if it must first wait for a leader.
func TestMemberThatLeavesTakesItsEphemeralItemsAlong(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, leader, leaving := testcluster.Within(t, time.Minute), v.Nodes[v.Leader()], v.Nodes[v.Follower()]
		if _, err := leaving.Apply(ctx, cluster.Set(tree.Path{"here"}, 1), cluster.Ephemeral(tree.Path{"here"}, time.Hour)); err != nil {
			t.Fatal(err)
		}
		id := v.Follower()
		v.Net.Isolate(id)
		time.Sleep(5 * time.Second)
		time.AfterFunc(2*time.Second, v.Net.HealAll)
		if err := leaving.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		if _, there := leader.Tree().Get(tree.Path{"here"}); there {
			t.Error("its item is still there")
		}
	})
}
