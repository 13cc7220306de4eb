package cluster_test

import (
	"testing"
	"time"
)

// TestWriteIsAcknowledgedOnceAMajorityHasStoredIt hangs the disks of all followers, and then
// releases one of them.
func TestWriteIsAcknowledgedOnceAMajorityHasStoredIt(t *testing.T) {
	tune, disks := onFailingDisks()
	inVirtualTime(t, 3, tune, func(t *testing.T, v *virtual) {
		leader, first := v.leader(), v.follower()
		if _, err := v.nodes[leader].Set(within(t, time.Minute), path("n"), 1); err != nil {
			t.Fatal(err)
		}
		v.converged()
		goOn := map[string]func(){}
		for _, peer := range v.peers {
			if hang := make(chan struct{}); peer.ID != leader {
				disks[peer.ID].hang.Store(&hang)
				goOn[peer.ID] = func() { disks[peer.ID].hang.Store(nil); close(hang) }
			}
		}
		acknowledged := make(chan error, 1)
		go func() {
			_, err := v.nodes[leader].Set(within(t, time.Minute), path("n"), 2)
			acknowledged <- err
		}()
		time.Sleep(100 * time.Millisecond)
		if len(acknowledged) > 0 {
			t.Errorf("it ended (%v) when the leader alone had stored it", <-acknowledged)
		}
		goOn[first]()
		if err := <-acknowledged; err != nil {
			t.Errorf("with one more disk: %v", err)
		}
		delete(goOn, first)
		for _, release := range goOn {
			release()
		}
	})
}
