package soak

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

const (
	// soakRounds is the number of measurements.
	soakRounds = 10
	// soakAge is the snapshot interval. The measurements read the snapshots.
	soakAge = 10 * time.Second
)

// Tune selects the default timeouts and a short log.
func Tune(cfg *cluster.Config) {
	cfg.HeartbeatTimeout, cfg.ElectionTimeout, cfg.LeaderWait = 0, 0, 0
	cfg.SnapshotEntries, cfg.SnapshotAge, cfg.TrailingLogs = 1024, soakAge, 256
	cfg.HistoryAge = soakAge // the simulated disks are in the measured heap
}

// Run starts the nodes of a world that is tuned with Tune, loads them for the given time, and
// stops them. Leaks become findings of the world.
func Run(w *world.World, length time.Duration) {
	w.Safety = nil // its record of every entry would look like a leak
	w.StartAll()
	defer w.StopAll()
	s := &soak{World: w}
	began := time.Now()
	s.run(length / soakRounds)
	w.T.Logf("%v of virtual time, %d changes of leader, %d restarts", time.Since(began), s.changes, s.restarts)
	s.check()
	if len(w.Findings()) == 0 { // the idle days take most of the test's real time
		s.outliveSessions()
	}
}

// soak is one run.
type soak struct {
	*world.World
	load     load
	changes  int
	restarts int
	measures []measure
}

// run alternates load and idle periods.
func (s *soak) run(round time.Duration) {
	if err := s.load.fill(s.T.Context(), s.Node("a")); err != nil {
		s.Find("writing the initial data: %v", err)
	}
	for range soakRounds {
		ctx, stop := context.WithCancel(context.Background())
		var clients sync.WaitGroup
		for i := range 2 * len(loads) {
			c := s.NewClient(100*len(s.measures) + i)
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
	before := s.AwaitLeader()
	term := s.Node(before).Status().Term
	switch s.changes % 3 {
	case 0:
		s.again(before, 3*time.Second, s.Net.Crash)
	case 1:
		s.again(before, 2*time.Second, func(string) {})
	case 2:
		s.Net.Isolate(before)
		time.Sleep(5 * time.Second)
		s.HealNetwork()
	}
	leader := s.AwaitLeader()
	if s.Node(leader).Status().Term <= term {
		s.Find("%s still leads although it was stopped or cut off", leader)
	}
	s.changes++
	for _, peer := range s.Others(leader)[:2] {
		time.Sleep(10 * time.Second)
		s.again(peer, time.Second, s.Net.Crash)
	}
	time.Sleep(time.Until(end))
}

// again calls before on a node, stops the node, and restarts it after a pause.
func (s *soak) again(id string, pause time.Duration, before func(id string)) {
	before(id)
	s.Restart(id, pause)
	s.restarts++
}

// rest waits until the log stops growing: all leases have expired, so the cluster's clock has
// stopped, and each node has a snapshot of its state.
func (s *soak) rest() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if _, err := s.Node(s.AwaitLeader()).Apply(ctx, cluster.Delete(abandonedPath)); err != nil {
		s.Find("while idle: %v", err)
	}
	s.CheckRecovery()
	began, before := time.Now(), uint64(0)
	for now := s.applied(); now != before; now = s.applied() {
		if time.Since(began) > restMax {
			s.Find("the log still grows after %v without load: entry %d", restMax, now)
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
	for _, peer := range s.Peers {
		index = max(index, s.Node(peer.ID).Status().AppliedIndex)
	}
	return index
}

// outliveSessions leaves the cluster idle for two days, with rare heartbeats to keep that cheap.
// The sessions of all earlier processes must expire, and the running nodes open new ones.
func (s *soak) outliveSessions() {
	s.Tune = func(cfg *cluster.Config) {
		Tune(cfg)
		cfg.HeartbeatTimeout, cfg.ElectionTimeout = 10*time.Minute, 10*time.Minute
		tune := cfg.Tune
		cfg.Tune = func(e *cluster.Engine) {
			tune(e)
			e.Config.LeaderLeaseTimeout, e.Config.CommitTimeout = 10*time.Minute, time.Minute
		}
	}
	s.StopAll()
	for _, peer := range s.Peers {
		s.StartNode(peer.ID)
	}
	time.Sleep(2*protocol.SessionTTL*time.Millisecond + time.Hour)
	s.rest()
	if kept := s.measure().kept; kept.Sessions > len(s.Peers) {
		s.Find("%d sessions remain after two idle days, want at most %d", kept.Sessions, len(s.Peers))
	}
}

// kept returns what a node's newest snapshot holds in addition to the tree.
func (s *soak) kept(id string) (fsm.Kept, error) {
	list, err := s.Disk(id).Snapshots.List()
	if err != nil || len(list) == 0 {
		return fsm.Kept{}, err
	}
	_, source, err := s.Disk(id).Snapshots.Open(list[0].ID)
	if err != nil {
		return fsm.Kept{}, err
	}
	defer source.Close()
	return fsm.CountKept(source)
}
