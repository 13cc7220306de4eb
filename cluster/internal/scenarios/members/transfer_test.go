package members

import (
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestTransfersToAMemberWhoseDiskHangsStopNoWrites: with Raft's own transfer, the second attempt
// would block all writes until that member stores entries again.
func TestTransfersToAMemberWhoseDiskHangsStopNoWrites(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		defer scenarios.HangDisk(v, disks["c"])()
		transferred := make(chan error, 1)
		go func() { transferred <- v.Nodes["a"].TransferLeadership(testcluster.Within(t, 5*time.Second), "c") }()
		for i := range 10 {
			time.Sleep(time.Second)
			if _, err := v.Nodes["b"].Set(testcluster.Within(t, 100*time.Millisecond), tree.Path{"n"}, i); err != nil {
				t.Errorf("after %d seconds: %v", i+1, err)
			}
		}
		if <-transferred == nil {
			t.Error("the transfer has succeeded")
		}
	})
}

func TestLeaderDoesNotHandOverToAMemberWhoseDiskHangs(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 5, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		for _, slower := range []string{"b", "d", "e"} {
			v.Net.Delay(slower, "a", 5*time.Millisecond)
		}
		defer scenarios.HangDisk(v, disks["c"])()
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, 100*time.Millisecond), ""); err != nil {
			t.Error(err)
		}
	})
}

func TestLeaderWhoseSuccessorVanishesTakesWritesAgain(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("c", 1)
		v.Net.Delay("c", "a", 20*time.Millisecond)
		time.AfterFunc(10*time.Millisecond, func() { v.Net.Hold("a", "c") }) // its response is already in flight
		if err := v.Nodes["a"].TransferLeadership(testcluster.Within(t, 2*time.Second), "c"); err == nil {
			t.Fatal("the transfer has succeeded")
		}
		if _, err := v.Nodes["b"].Set(testcluster.Within(t, 100*time.Millisecond), tree.Path{"n"}, 2); err != nil {
			t.Error(err)
		}
	})
}

// TestFailingTransfersLeaveTimeForWrites: the leader can detect the hung disk only if writes
// proceed between the attempts.
func TestFailingTransfersLeaveTimeForWrites(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		v.LeadBy("a")
		v.Set("b", 1)
		time.Sleep(time.Minute)
		hang := make(chan struct{})
		disks["c"].Hang.Store(&hang)
		defer close(hang)
		transferred := make(chan error, 1)
		go func() { transferred <- v.Nodes["a"].TransferLeadership(testcluster.Within(t, 10*time.Second), "c") }()
		time.Sleep(10 * time.Millisecond)
		if _, err := v.Nodes["b"].Set(testcluster.Within(t, 1500*time.Millisecond), tree.Path{"n"}, 2); err != nil {
			t.Error(err)
		}
		<-transferred
	})
}

func TestTransferToAnyVoterIsMadeOnce(t *testing.T) {
	testcluster.Run(t, 3, testcluster.WithToken, func(t *testing.T, v *testcluster.Virtual) {
		old := v.Leader()
		asker := v.Joined("d")
		for _, voter := range []string{"a", "b", "c"} {
			v.Net.Delay(voter, "d", time.Millisecond)
		}
		v.Net.Delay(old, "d", 20*time.Millisecond) // its response arrives after the leader change
		term := v.Nodes[old].Status().Term
		if err := asker.TransferLeadership(testcluster.Within(t, time.Second), ""); err != nil {
			t.Fatal(err)
		}
		if now := v.Nodes[v.Leader()].Status(); now.Term != term+1 || now.ID == old {
			t.Errorf("%s leads in term %d, after %s in term %d", now.ID, now.Term, old, term)
		}
	})
}

// A former leader keeps idle connections to the other members, which their restarts break.
func TestFormerLeaderWinsItsFirstElectionAfterTheOthersRestarted(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		lead := func(id string) time.Duration {
			c.Advance(3 * time.Second)
			began := time.Now()
			scenarios.Must(0, c.Node(id).TransferLeadership(testcluster.Within(t, time.Minute), id))
			return time.Since(began)
		}
		lead("c")
		for _, step := range []struct{ leader, restarted string }{{"a", "b"}, {"b", "a"}} {
			lead(step.leader)
			c.Advance(time.Second)
			c.Kill(step.restarted)
			c.Restart(step.restarted)
		}
		if took := lead("c"); took > 200*time.Millisecond {
			t.Errorf("the transfer took %v", took)
		}
	})
}
