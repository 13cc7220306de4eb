package cluster_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster/clustertest"
)

// hangDisk hangs a follower's disk during a write, until letGo is called.
func (v *virtual) hangDisk(disk *failingDisk) (letGo func()) {
	hang := make(chan struct{})
	disk.hang.Store(&hang)
	v.set(v.leader(), 1)
	return func() { close(hang) }
}

// TestTransfersToAMemberWhoseDiskHangsStopNoWrites: with Raft's own transfer, the second attempt
// would block all writes until that member stores entries again.
func TestTransfersToAMemberWhoseDiskHangsStopNoWrites(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		defer v.hangDisk(disks["c"])()
		transferred := make(chan error, 1)
		go func() { transferred <- v.nodes["a"].TransferLeadership(within(t, 5*time.Second), "c") }()
		for i := range 10 {
			time.Sleep(time.Second)
			if _, err := v.nodes["b"].Set(within(t, 100*time.Millisecond), path("n"), i); err != nil {
				t.Errorf("after %d seconds: %v", i+1, err)
			}
		}
		if <-transferred == nil {
			t.Error("the transfer has succeeded")
		}
	})
}

func TestLeaderDoesNotHandOverToAMemberWhoseDiskHangs(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 5, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		for _, slower := range []string{"b", "d", "e"} {
			v.net.Delay(slower, "a", 5*time.Millisecond)
		}
		defer v.hangDisk(disks["c"])()
		if err := v.nodes["a"].TransferLeadership(within(t, 100*time.Millisecond), ""); err != nil {
			t.Error(err)
		}
	})
}

func TestLeaderWhoseSuccessorVanishesTakesWritesAgain(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.set("c", 1)
		v.net.Delay("c", "a", 20*time.Millisecond)
		time.AfterFunc(10*time.Millisecond, func() { v.net.Hold("a", "c") }) // its response is already in flight
		if err := v.nodes["a"].TransferLeadership(within(t, 2*time.Second), "c"); err == nil {
			t.Fatal("the transfer has succeeded")
		}
		if _, err := v.nodes["b"].Set(within(t, 100*time.Millisecond), path("n"), 2); err != nil {
			t.Error(err)
		}
	})
}

// TestFailingTransfersLeaveTimeForWrites: the leader can detect the hung disk only if writes
// proceed between the attempts.
func TestFailingTransfersLeaveTimeForWrites(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		v.leadBy("a")
		v.set("b", 1)
		time.Sleep(time.Minute)
		hang := make(chan struct{})
		disks["c"].hang.Store(&hang)
		defer close(hang)
		transferred := make(chan error, 1)
		go func() { transferred <- v.nodes["a"].TransferLeadership(within(t, 10*time.Second), "c") }()
		time.Sleep(10 * time.Millisecond)
		if _, err := v.nodes["b"].Set(within(t, 1500*time.Millisecond), path("n"), 2); err != nil {
			t.Error(err)
		}
		<-transferred
	})
}

func TestTransferToAnyVoterIsMadeOnce(t *testing.T) {
	inVirtualTime(t, 3, withToken, func(t *testing.T, v *virtual) {
		old := v.leader()
		asker := v.joined("d")
		for _, voter := range []string{"a", "b", "c"} {
			v.net.Delay(voter, "d", time.Millisecond)
		}
		v.net.Delay(old, "d", 20*time.Millisecond) // its response arrives after the leader change
		term := v.nodes[old].Status().Term
		if err := asker.TransferLeadership(within(t, time.Second), ""); err != nil {
			t.Fatal(err)
		}
		if now := v.nodes[v.leader()].Status(); now.Term != term+1 || now.ID == old {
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
			must(0, c.Node(id).TransferLeadership(within(t, time.Minute), id))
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
