package sim

import (
	"context"
	"flag"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/jepsen-like/tier"
)

var soakTime = flag.Duration("soak", 10*time.Minute, "duration of the soak test's load, in virtual time")

// TestSoakLeavesNothingBehind looks for leaks. It loads a cluster that has production timeouts,
// changes the leader and restarts two nodes every minute, and measures the idle cluster after each
// tenth of the time. It measures the whole process, so it must not run beside other tests.
func TestSoakLeavesNothingBehind(t *testing.T) {
	tier.Slow(t)
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t, shortRun(1), none, soakConfig)
		w.safety = nil // its record of every entry would look like a leak
		w.startAll()
		defer w.stopAll()
		s := &soak{world: w}
		began := time.Now()
		s.run(*soakTime / soakRounds)
		t.Logf("%v of virtual time, %d changes of leader, %d restarts", time.Since(began), s.changes, s.restarts)
		s.check()
		s.outliveSessions()
		for _, finding := range w.findings() {
			t.Error(finding)
		}
	})
}

const (
	// soakRounds is the number of measurements.
	soakRounds = 10
	// soakAge is the snapshot interval. The measurements read the snapshots.
	soakAge = 10 * time.Second
)

// soakConfig selects the default timeouts and a short log.
func soakConfig(cfg *cluster.Config) {
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderWait = 0, 0, 0
	cfg.SnapshotEntries, cfg.SnapshotAge, cfg.TrailingLogs = 1024, soakAge, 256
	cfg.HistoryAge = soakAge // the simulated disks are in the measured heap
}

// soak is one run.
type soak struct {
	*world
	load     load
	changes  int
	restarts int
	measures []measure
}

// run alternates load and idle periods.
func (s *soak) run(round time.Duration) {
	if err := s.load.fill(s.t.Context(), s.node("a")); err != nil {
		s.find("writing the initial data: %v", err)
	}
	for range soakRounds {
		ctx, stop := context.WithCancel(context.Background())
		var clients sync.WaitGroup
		for i := range 2 * len(loads) {
			c := s.client(100*len(s.measures) + i)
			clients.Go(func() { s.load.run(ctx, c, loads[i%len(loads)]) })
		}
		for end := time.Now().Add(round); time.Now().Before(end); {
			s.minute()
		}
		stop()
		clients.Wait()
		s.rest()
		s.measures = append(s.measures, s.measure())
	}
}

// minute changes the leader once, and restarts two of the others, within a
// minute.
func (s *soak) minute() {
	end := time.Now().Add(time.Minute)
	before := s.awaitLeader()
	term := s.node(before).Status().Term
	switch s.changes % 3 {
	case 0:
		s.again(before, 3*time.Second, s.net.Crash)
	case 1:
		s.again(before, 2*time.Second, func(string) {})
	case 2:
		s.net.Isolate(before)
		time.Sleep(5 * time.Second)
		s.calm()
	}
	leader := s.awaitLeader()
	if s.node(leader).Status().Term <= term {
		s.find("%s still leads although it was stopped or cut off", leader)
	}
	s.changes++
	for _, peer := range s.others(leader)[:2] {
		time.Sleep(10 * time.Second)
		s.again(peer, time.Second, s.net.Crash)
	}
	time.Sleep(time.Until(end))
}

// again calls before on a node, stops the node, and restarts it after a pause.
func (s *soak) again(id string, pause time.Duration, before func(id string)) {
	before(id)
	s.restart(id, pause)
	s.restarts++
}

// rest waits until the log stops growing: all leases have expired, so the cluster's clock has
// stopped, and each node has a snapshot of its state.
func (s *soak) rest() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := s.node(s.awaitLeader()).Apply(ctx, cluster.Delete(abandonedPath)); err != nil {
		s.find("while idle: %v", err)
	}
	s.recover()
	began, before := time.Now(), uint64(0)
	for now := s.applied(); now != before; now = s.applied() {
		if time.Since(began) > restMax {
			s.find("the log still grows after %v without load: entry %d", restMax, now)
			return
		}
		before = now
		time.Sleep(soakAge + 2*time.Second)
	}
}

// restMax allows for the last leases to expire, and for the ticks to clean up those of a thousand
// removed items, a few at a time.
const restMax = 5 * time.Minute

// applied returns the newest entry that a node has applied.
func (s *soak) applied() (index uint64) {
	for _, peer := range s.peers {
		index = max(index, s.node(peer.ID).Status().AppliedIndex)
	}
	return index
}

// outliveSessions leaves the cluster idle for two days, with rare heartbeats to keep that cheap.
// The sessions of all earlier processes must expire, and the running nodes open new ones.
func (s *soak) outliveSessions() {
	s.tune = func(cfg *cluster.Config) {
		soakConfig(cfg)
		cfg.HeartbeatTimeout, cfg.ElectionTimeout = 10*time.Minute, 10*time.Minute
		tune := cfg.Tune
		cfg.Tune = func(e *cluster.Engine) {
			tune(e)
			e.Config.LeaderLeaseTimeout, e.Config.CommitTimeout = 10*time.Minute, time.Minute
		}
	}
	s.stopAll()
	for _, peer := range s.peers {
		s.start(peer.ID)
	}
	time.Sleep(2*fsm.SessionTTL*time.Millisecond + time.Hour)
	s.rest()
	if kept := s.measure().kept; kept.Sessions > len(s.peers) {
		s.find("%d sessions remain after two idle days, want at most %d", kept.Sessions, len(s.peers))
	}
}

// kept returns what a node's newest snapshot holds in addition to the tree.
func (s *soak) kept(id string) (fsm.Kept, error) {
	list, err := s.disk(id).snapshots.List()
	if err != nil || len(list) == 0 {
		return fsm.Kept{}, err
	}
	_, source, err := s.disk(id).snapshots.Open(list[0].ID)
	if err != nil {
		return fsm.Kept{}, err
	}
	defer source.Close()
	//lint:ignore SA1019 it exists for this test
	return fsm.CountKept(source)
}
