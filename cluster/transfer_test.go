package cluster_test

import (
	"testing"
	"time"
)

// hangDisk lets the disk of a follower hang with a write, until the function is called.
func (v *virtual) hangDisk(disk *failingDisk) (letGo func()) {
	hang := make(chan struct{})
	disk.hang.Store(&hang)
	v.set(v.leader(), 1)
	return func() { close(hang) }
}

// TestTransfersToAMemberWhoseDiskHangsStopNoWrites: after the second of its own transfers
// the engine refuses all writes for as long as that member stores nothing.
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
		time.AfterFunc(10*time.Millisecond, func() { v.net.Hold("a", "c") }) // its answer is on the way
		if err := v.nodes["a"].TransferLeadership(within(t, 2*time.Second), "c"); err == nil {
			t.Fatal("the transfer has succeeded")
		}
		if _, err := v.nodes["b"].Set(within(t, 100*time.Millisecond), path("n"), 2); err != nil {
			t.Error(err)
		}
	})
}
