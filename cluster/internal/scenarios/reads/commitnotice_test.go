package reads

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
)

// TestCommitOfRaftInternalEntriesIsNotified covers barriers and configurations that no write
// follows to carry the commit index.
func TestCommitOfRaftInternalEntriesIsNotified(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		knownAfter := func(entry string, err error) {
			t.Helper()
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			want := v.Nodes[v.Leader()].Status().CommitIndex
			for id, node := range v.Nodes {
				if got := node.Status().CommitIndex; got != want {
					t.Errorf("after %s, %s knows of commits up to %d, the leader up to %d", entry, id, got, want)
				}
			}
		}
		scenarios.AwaitIdle()
		knownAfter("the barrier of a new leader", v.Nodes[v.Leader()].TransferLeadership(testcluster.Within(t, time.Minute), v.Follower()))
		scenarios.AwaitIdle()
		knownAfter("a change of the members", v.Nodes[v.Leader()].DemoteMember(testcluster.Within(t, time.Minute), v.Follower()))
	})
}

// TestIdleLeaderSendsLittleButHeartbeats expects about seven heartbeats per second, and the readiness probes.
func TestIdleLeaderSendsLittleButHeartbeats(t *testing.T) {
	testcluster.Run(t, 3, nil, func(t *testing.T, v *testcluster.Virtual) {
		scenarios.AwaitIdle()
		var messages atomic.Int64
		v.Net.Latency(v.Leader(), v.Follower(), func(int) time.Duration {
			messages.Add(1)
			return 0
		})
		time.Sleep(time.Minute)
		if rate := messages.Load() / 60; rate < 5 || rate > 18 {
			t.Errorf("%d messages a second to a follower, want about 15", rate)
		}
	})
}
