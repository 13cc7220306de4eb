package cluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
)

// TestRemovedMemberNeitherWritesNorLeads, by the connections that it has or by new ones.
func TestRemovedMemberNeitherWritesNorLeads(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		comeToRest()
		ctx, leader, id := within(t, time.Minute), v.leader(), v.follower()
		removed, command := v.nodes[id], fsm.AppendCommand(nil, fsm.KindOpenSession, fsm.Header{}, nil)
		removed.ClaimTerm(ctx, leader, 1) // which is over, and opens a connection
		if err := removed.Forward(ctx, leader, command); err != nil {
			t.Fatal(err)
		}
		if err := v.nodes[leader].RemoveMember(ctx, id); err != nil {
			t.Fatal(err)
		}
		if err := removed.Forward(ctx, leader, command); err == nil || !strings.Contains(err.Error(), "is no member") {
			t.Errorf("a write of who was removed: %v", err)
		}
		term := v.nodes[leader].Status().Term
		for range 4 { // more than it has connections
			removed.ClaimTerm(ctx, leader, term+7)
		}
		synctest.Wait()
		if got := v.nodes[leader].Status().Term; got != term {
			t.Errorf("who was removed has brought the leader from term %d to %d", term, got)
		}
	})
}

// TestMemberFollowsALeaderThatJoinedWhileItWasAway, and that is not in its list.
func TestMemberFollowsALeaderThatJoinedWhileItWasAway(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.stop("c")
		v.joined("d")
		ctx := within(t, time.Minute)
		if err := v.nodes["a"].PromoteMember(ctx, "d"); err != nil {
			t.Fatal(err)
		}
		if err := v.nodes["a"].TransferLeadership(ctx, "d"); err != nil {
			t.Fatal(err)
		}
		v.start("c")
		v.set("c", 1)
	})
}

// TestMemberThatLeavesTakesItsEphemeralItemsAlong, while it may still write.
func TestMemberThatLeavesTakesItsEphemeralItemsAlong(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		ctx, leader, leaving := within(t, time.Minute), v.nodes[v.leader()], v.nodes[v.follower()]
		if _, err := leaving.Apply(ctx, cluster.Set(path("here"), 1), cluster.Ephemeral(path("here"), time.Hour)); err != nil {
			t.Fatal(err)
		}
		if err := leaving.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		if _, there := leader.Tree().Get(path("here")); there {
			t.Error("its item is still there")
		}
	})
}
