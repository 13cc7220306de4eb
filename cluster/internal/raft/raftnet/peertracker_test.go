package raftnet

import (
	"bytes"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/storage"
)

// TestOutageDuringAnEarlierLeadershipExpires checks that a stale outage is dropped: another
// leader has since logged its end.
func TestOutageDuringAnEarlierLeadershipExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		c := &peerTracker{log: hclog.New(&hclog.LoggerOptions{Output: &out}), warnAfter: time.Second}
		outage := func() {
			for range 3 {
				c.record("b", 0, errors.New("connection refused"))
				time.Sleep(time.Second)
			}
		}
		outage()
		time.Sleep(time.Hour)
		c.record("b", 7, nil)
		outage()
		c.record("b", 8, nil)
		text := out.String()
		if strings.Count(text, "member is unreachable") != 2 || strings.Count(text, "member is reachable again") != 1 {
			t.Errorf("the log says\n%s", text)
		}
	})
}

func TestQuorumRoundTripIsThatOfTheNearestQuorum(t *testing.T) {
	tr := &Transport{peers: &peerTracker{log: hclog.NewNullLogger()}}
	five := storage.BootstrapConfiguration([]string{"leader", "a", "b", "c", "d"})
	heartbeats := func(id raft.ServerID, count int, took, want time.Duration) {
		t.Helper()
		for range count {
			tr.peers.record(id, 0, nil)
			tr.peers.recordRoundTrip(id, took, five)
		}
		if got := tr.QuorumRoundTrip(); got != want {
			t.Errorf("%d, want %d", got, want)
		}
	}
	heartbeats("a", 1, 10, 0)
	heartbeats("non-voter", 1, 1, 0)
	heartbeats("b", 1, 30, 30)
	heartbeats("c", 1, 20, 20)
	heartbeats("c", roundTripSamples-1, 99, 20)
	heartbeats("c", 1, 99, 30)
	tr.peers.record("a", 0, errors.New("unreachable"))
	heartbeats("b", 1, 30, 99)
}
