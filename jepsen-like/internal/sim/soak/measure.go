package soak

import (
	"fmt"
	"runtime"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/tree"
)

// measure is the resource usage of an idle cluster.
type measure struct {
	// starts bounds the sessions opened: one per start of a node, and one per leader change, which
	// may lose the response.
	starts int
	// kept is the maximum over all nodes.
	kept                     fsm.Kept
	items, goroutines, conns int
	heap                     uint64
}

// String formats the measurement.
func (m measure) String() string {
	return fmt.Sprintf("%d sessions, %d stored responses, %d lifetimes, %d items, %d goroutines, %d connections, %d KiB",
		m.kept.Sessions, m.kept.Answers, m.kept.Lives, m.items, m.goroutines, m.conns, m.heap>>10)
}

// measure measures an idle cluster, in which each node has a snapshot of its current state.
func (s *soak) measure() measure {
	m := measure{starts: len(s.Peers) + s.restarts + s.changes}
	for _, peer := range s.Peers {
		status := s.Node(peer.ID).Status()
		kept, err := s.kept(peer.ID)
		if err != nil || status.SnapshotIndex != status.AppliedIndex {
			s.Find("%s has a snapshot of entry %d, and is at %d: %v", peer.ID, status.SnapshotIndex, status.AppliedIndex, err)
		}
		m.kept.Sessions = max(m.kept.Sessions, kept.Sessions)
		m.kept.Answers = max(m.kept.Answers, kept.Answers)
		m.kept.Lives = max(m.kept.Lives, kept.Lives)
		m.items = max(m.items, status.Items)
	}
	m.goroutines, m.conns = runtime.NumGoroutine(), s.Net.Conns()
	runtime.GC()
	runtime.GC() // frees what the first collection only finalized
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	m.heap = memory.HeapAlloc
	s.T.Logf("after %v, %d changes of leader and %d restarts: %v", s.Clock(), s.changes, s.restarts, m)
	return m
}

// left are the paths that must be empty when idle, because they hold leased items or lock queues.
var left = []tree.Path{{"leased"}, {"abandoned"}, {"lock", "0"}, {"lock", "1"}, {"lock", "2"}}

// check checks that each measurement is within its bounds, and that the second half does not exceed
// the first.
func (s *soak) check() {
	for _, m := range s.measures {
		if m.kept.Sessions > min(m.starts, protocol.MaxSessions) || m.kept.Answers > 4*m.kept.Sessions || m.kept.Lives > 0 {
			s.Find("too much state is retained for %d sessions: %v", m.starts, m)
		}
	}
	half := len(s.measures) / 2
	before, after := mostOf(s.measures[:half]), mostOf(s.measures[half:])
	// The session table grows until it is full or a day has passed. The recent changes in memory
	// depend on when each node last restarted.
	heap := before.heap + before.heap/10 + uint64(max(0, after.kept.Sessions-before.kept.Sessions))*bytesOfSession
	if after.heap > heap || after.goroutines > before.goroutines+4 || after.conns > before.conns+4 || after.items > before.items {
		s.Find("leak: the second half peaks at %v, the first at %v", after, before)
	}
	s.checkLoad()
}

// bytesOfSession is the memory of a session on three nodes, with its responses and snapshots.
const bytesOfSession = 1 << 10

// mostOf returns the maximum of each field.
func mostOf(measures []measure) (most measure) {
	for _, m := range measures {
		most.kept.Sessions = max(most.kept.Sessions, m.kept.Sessions)
		most.kept.Answers = max(most.kept.Answers, m.kept.Answers)
		most.items, most.goroutines = max(most.items, m.items), max(most.goroutines, m.goroutines)
		most.conns, most.heap = max(most.conns, m.conns), max(most.heap, m.heap)
	}
	return most
}

// checkLoad checks that there was enough load, and that each write was applied once.
func (s *soak) checkLoad() {
	l := &s.load
	writes, unknown := l.writes.Load(), l.unknown.Load()
	s.T.Logf("%d writes, %d of unknown outcome, %d transactions, %d leases, %d locks, %d events, %d reads",
		writes, unknown, l.transactions.Load(), l.leases.Load(), l.locks.Load(), l.events.Load(), l.reads.Load())
	state := s.Node(s.AwaitLeader()).Tree()
	total, _ := state.Get(counter.TotalPath())
	if n := total.Value().Int(); n < writes || n > writes+unknown {
		s.Find("%d writes were applied, want %d acknowledged ones plus at most %d indeterminate ones", n, writes, unknown)
	}
	for _, path := range left {
		if item, _ := state.Get(path); item.Len() > 0 {
			s.Find("%d items remain at %v, want none", item.Len(), path)
		}
	}
	for _, n := range []int64{writes, l.transactions.Load(), l.leases.Load(), l.locks.Load(), l.reads.Load()} {
		if n < 10*int64(s.changes) {
			s.Find("inconclusive: one activity succeeded only %d times", n)
		}
	}
}
