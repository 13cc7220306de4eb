package monitoring

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/internal/testkit/tier"
)

// TestOutageIsLoggedOnce checks that an unreachable member, the loss of the leader and the
// recovery are each logged once. Raft reports the same events several times per second.
func TestOutageIsLoggedOnce(t *testing.T) {
	tier.Slow(t)
	logs := map[string]*scenarios.LogRecorder{"a": {}, "b": {}, "c": {}}
	quiet := func(cfg *cluster.Config) {
		cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(logs[cfg.ID], nil)))
		cfg.SnapshotAge = 24 * time.Hour // by default, the members' turns for a snapshot fall into the outages
	}
	testcluster.Run(t, 3, quiet, func(t *testing.T, v *testcluster.Virtual) {
		leader, first := v.Leader(), v.Follower()
		second := strings.Trim("abc", leader+first)
		expectLog := func(id string, want ...string) {
			t.Helper()
			if got := logs[id].Take(); !slices.Equal(got, want) {
				t.Errorf("%s says %q, want %q", id, got, want)
			}
		}
		time.Sleep(time.Minute)
		for _, log := range logs {
			log.Take()
		}

		v.Stop(first)
		time.Sleep(20 * time.Minute)
		expectLog(leader, "WARN member is unreachable")
		expectLog(second)
		v.Start(first)
		time.Sleep(time.Minute)
		expectLog(leader, "INFO member is reachable again")
		expectLog(second)

		v.Stop(first)
		v.Stop(second)
		time.Sleep(20 * time.Minute)
		expectLog(leader, "WARN member is unreachable", "WARN member is unreachable", "WARN no leader: an election needs a quorum of the voters")
		v.Start(second)
		time.Sleep(time.Minute)
		if got := logs[leader].Take(); len(got) == 0 || len(got) > 2 || got[len(got)-1] != "INFO new leader" {
			t.Errorf("when the majority is back, %s says %q", leader, got)
		}
	})
}

// TestMemberThatIsClosedDoesNotWarnOfItsAddress covers the address announcement that a member sends
// to each new leader.
func TestMemberThatIsClosedDoesNotWarnOfItsAddress(t *testing.T) {
	var log scenarios.LogRecorder
	quiet := func(cfg *cluster.Config) { cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil))) }
	testcluster.Run(t, 3, quiet, func(t *testing.T, v *testcluster.Virtual) {
		scenarios.AwaitIdle()
		leader, id := v.Leader(), v.Follower()
		v.Stop(id)
		v.Net.Delay(id, leader, 200*time.Millisecond)
		v.Start(id)
		v.Leader()
		v.Stop(id)
		if logged := log.Take(); slices.Contains(logged, "WARN failed to update this member's address in the cluster; retrying") {
			t.Errorf("it says %q", logged)
		}
	})
}

// TestFirstInitialMemberNeedsNoReadmission lets the other members elect a leader
// before the first one would repeat its log query.
func TestFirstInitialMemberNeedsNoReadmission(t *testing.T) {
	var log scenarios.LogRecorder
	quick := func(cfg *cluster.Config) {
		cfg.HeartbeatTimeout, cfg.ElectionTimeout = 200*time.Millisecond, 200*time.Millisecond
		cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil)))
	}
	testcluster.Run(t, 0, quick, func(t *testing.T, v *testcluster.Virtual) {
		v.Peers = []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
		v.Start("a")
		time.Sleep(100 * time.Millisecond)
		v.Start("b")
		v.Start("c")
		v.Leader()
		if logged := strings.Join(log.Take(), "\n"); strings.Contains(logged, "this member has no Raft log") {
			t.Errorf("they say:\n%s", logged)
		}
	})
}
