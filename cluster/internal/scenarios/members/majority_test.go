package members

import (
	"testing"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/tree"
)

// TestWriteIsAcknowledgedOnceAMajorityHasStoredIt hangs the disks of all followers, and then
// releases one of them.
func TestWriteIsAcknowledgedOnceAMajorityHasStoredIt(t *testing.T) {
	tune, disks := scenarios.OnFailingDisks()
	testcluster.Run(t, 3, tune, func(t *testing.T, v *testcluster.Virtual) {
		leader, first := v.Leader(), v.Follower()
		if _, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 1); err != nil {
			t.Fatal(err)
		}
		v.Converged()
		goOn := map[string]func(){}
		for _, peer := range v.Peers {
			if hang := make(chan struct{}); peer.ID != leader {
				disks[peer.ID].Hang.Store(&hang)
				goOn[peer.ID] = func() { disks[peer.ID].Hang.Store(nil); close(hang) }
			}
		}
		acknowledged := make(chan error, 1)
		go func() {
			_, err := v.Nodes[leader].Set(testcluster.Within(t, time.Minute), tree.Path{"n"}, 2)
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
