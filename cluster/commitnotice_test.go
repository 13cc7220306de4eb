package cluster_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// TestCommitOfRaftInternalEntriesIsNotified covers barriers and configurations that no write
// follows to carry the commit index.
func TestCommitOfRaftInternalEntriesIsNotified(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		knownAfter := func(entry string, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			want := v.nodes[v.leader()].Status().CommitIndex
			for id, node := range v.nodes {
				if got := node.Status().CommitIndex; got != want {
					t.Errorf("after %s, %s knows of commits up to %d, the leader up to %d", entry, id, got, want)
				}
			}
		}
		awaitIdle()
		knownAfter("the barrier of a new leader", v.nodes[v.leader()].TransferLeadership(within(t, time.Minute), v.follower()))
		awaitIdle()
		knownAfter("a change of the members", v.nodes[v.leader()].DemoteMember(within(t, time.Minute), v.follower()))
	})
}

// TestIdleLeaderSendsLittleButHeartbeats expects about seven heartbeats per second, and the readiness probes.
func TestIdleLeaderSendsLittleButHeartbeats(t *testing.T) {
	inVirtualTime(t, 3, nil, func(t *testing.T, v *virtual) {
		awaitIdle()
		var messages atomic.Int64
		v.net.Latency(v.leader(), v.follower(), func(int) time.Duration {
			messages.Add(1)
			return 0
		})
		time.Sleep(time.Minute)
		if rate := messages.Load() / 60; rate < 5 || rate > 18 {
			t.Errorf("%d messages a second to a follower, want about 15", rate)
		}
	})
}
