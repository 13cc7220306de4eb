package cluster_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/tier"
)

// TestRemovedMemberNeitherWritesNorLeads covers both existing and new connections.
func TestRemovedMemberNeitherWritesNorLeads(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		awaitIdle()
		ctx, leader, id := within(t, time.Minute), v.leader(), v.follower()
		removed, command := v.nodes[id], fsm.AppendCommand(nil, fsm.KindOpenSession, fsm.Header{}, nil)
		removed.ClaimTerm(ctx, leader, 1) // a stale term; this only opens a connection
		if err := removed.Forward(ctx, leader, command); err != nil {
			t.Fatal(err)
		}
		if err := v.nodes[leader].RemoveMember(ctx, id); err != nil {
			t.Fatal(err)
		}
		if err := removed.Forward(ctx, leader, command); err == nil || !strings.Contains(err.Error(), "is not a member") {
			t.Errorf("a write of who was removed: %v", err)
		}
		term := v.nodes[leader].Status().Term
		for range 4 { // more than the pooled connections
			removed.ClaimTerm(ctx, leader, term+7)
		}
		synctest.Wait()
		if got := v.nodes[leader].Status().Term; got != term {
			t.Errorf("who was removed has brought the leader from term %d to %d", term, got)
		}
	})
}

// TestMemberFollowsALeaderThatJoinedWhileItWasAway covers a leader that is missing from the
// member's configuration.
func TestMemberFollowsALeaderThatJoinedWhileItWasAway(t *testing.T) {
	tier.Slow(t)
	for _, candidate := range []bool{false, true} {
		inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
			v.leadBy("a")
			awaitIdle()
			ctx := within(t, time.Hour)
			v.net.Partition([]string{"a", "b", "d"}, []string{"c"})
			if candidate {
				v.nodes["c"].LoseTransfer(ctx, "b")
			}
			v.joined("d")
			if err := errors.Join(v.nodes["a"].PromoteMember(ctx, "d"), v.nodes["a"].TransferLeadership(ctx, "d")); err != nil {
				t.Fatal(err)
			}
			time.Sleep(time.Minute)
			v.net.HealAll()
			time.Sleep(time.Minute)
			if leader, _ := v.nodes["c"].Leader(); leader != "d" {
				t.Errorf("c follows %q; it was a candidate: %v", leader, candidate)
			}
		})
	}
}

// TestMemberThatLeavesTakesItsEphemeralItemsAlong checks that Leave deletes the items while the
// node may still write, even if it must first wait for a leader.
func TestMemberThatLeavesTakesItsEphemeralItemsAlong(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		ctx, leader, leaving := within(t, time.Minute), v.nodes[v.leader()], v.nodes[v.follower()]
		if _, err := leaving.Apply(ctx, cluster.Set(path("here"), 1), cluster.Ephemeral(path("here"), time.Hour)); err != nil {
			t.Fatal(err)
		}
		id := v.follower()
		v.net.Isolate(id)
		time.Sleep(5 * time.Second)
		time.AfterFunc(2*time.Second, v.net.HealAll)
		if err := leaving.Leave(ctx); err != nil {
			t.Fatal(err)
		}
		if _, there := leader.Tree().Get(path("here")); there {
			t.Error("its item is still there")
		}
	})
}
