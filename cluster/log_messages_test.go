package cluster_test

import (
	"encoding/json"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/tier"
)

// logged records the level and message of one node's own log lines.
type logged struct {
	mu    sync.Mutex
	lines []string
}

// Write implements io.Writer, for a logger that writes JSON.
func (l *logged) Write(text []byte) (int, error) {
	var line struct{ Level, Msg string }
	if err := json.Unmarshal(text, &line); err != nil {
		return 0, err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.lines = append(l.lines, line.Level+" "+line.Msg)
	return len(text), nil
}

func (l *logged) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	defer func() { l.lines = nil }()
	return l.lines
}

// TestOutageIsLoggedOnce checks that an unreachable member, the loss of the leader and the
// recovery are each logged once. Raft reports the same events several times per second.
func TestOutageIsLoggedOnce(t *testing.T) {
	tier.Slow(t)
	logs := map[string]*logged{"a": {}, "b": {}, "c": {}}
	quiet := func(cfg *cluster.Config) {
		cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(logs[cfg.ID], nil)))
	}
	inVirtualTime(t, 3, quiet, func(t *testing.T, v *virtual) {
		leader, first := v.leader(), v.follower()
		second := strings.Trim("abc", leader+first)
		expectLog := func(id string, want ...string) {
			t.Helper()
			if got := logs[id].take(); !slices.Equal(got, want) {
				t.Errorf("%s says %q, want %q", id, got, want)
			}
		}
		time.Sleep(time.Minute)
		for _, log := range logs {
			log.take()
		}

		v.stop(first)
		time.Sleep(20 * time.Minute)
		expectLog(leader, "WARN member is unreachable")
		expectLog(second)
		v.start(first)
		time.Sleep(time.Minute)
		expectLog(leader, "INFO member is reachable again")
		expectLog(second)

		v.stop(first)
		v.stop(second)
		time.Sleep(20 * time.Minute)
		expectLog(leader, "WARN member is unreachable", "WARN member is unreachable", "WARN no leader: an election needs a quorum of the voters")
		v.start(second)
		time.Sleep(time.Minute)
		if got := logs[leader].take(); len(got) == 0 || len(got) > 2 || got[len(got)-1] != "INFO new leader" {
			t.Errorf("when the majority is back, %s says %q", leader, got)
		}
	})
}

// TestMemberThatIsClosedDoesNotWarnOfItsAddress covers the address announcement that a member sends
// to each new leader.
func TestMemberThatIsClosedDoesNotWarnOfItsAddress(t *testing.T) {
	var log logged
	quiet := func(cfg *cluster.Config) { cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil))) }
	inVirtualTime(t, 3, quiet, func(t *testing.T, v *virtual) {
		awaitIdle()
		leader, id := v.leader(), v.follower()
		v.stop(id)
		v.net.Delay(id, leader, 200*time.Millisecond)
		v.start(id)
		v.leader()
		v.stop(id)
		if logged := log.take(); slices.Contains(logged, "WARN failed to update this member's address in the cluster; retrying") {
			t.Errorf("it says %q", logged)
		}
	})
}

// TestFirstInitialMemberNeedsNoReadmission lets the other members elect a leader
// before the first one would repeat its log query.
func TestFirstInitialMemberNeedsNoReadmission(t *testing.T) {
	var log logged
	quick := func(cfg *cluster.Config) {
		cfg.HeartbeatTimeout, cfg.ElectionTimeout = 200*time.Millisecond, 200*time.Millisecond
		cfg.Logger = cluster.Slog(slog.New(slog.NewJSONHandler(&log, nil)))
	}
	inVirtualTime(t, 0, quick, func(t *testing.T, v *virtual) {
		v.peers = []cluster.Peer{{ID: "a", Address: "a:7000"}, {ID: "b", Address: "b:7000"}, {ID: "c", Address: "c:7000"}}
		v.start("a")
		time.Sleep(100 * time.Millisecond)
		v.start("b")
		v.start("c")
		v.leader()
		if logged := strings.Join(log.take(), "\n"); strings.Contains(logged, "this member has no Raft log") {
			t.Errorf("they say:\n%s", logged)
		}
	})
}
