package raftnet

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A leader with lossy links steps down whenever it misses a quorum of heartbeat responses, and then tends to win
// the next election: it has the longest log, and the followers that still name it as the leader reject every
// other candidate. Each of its terms is too short to serve, although the other voters could form a healthy quorum.
//
// A node that has succeeded itself therefore lets the others campaign first at the next elections. It still votes, and
// accepts a leadership transfer. If it wins even so, the others cannot replace it and waiting only prolongs the
// outage, so it skips a growing number of such pauses.

const (
	// unsteadyTimeouts is for how many election timeouts a node counts as unsteady after it has succeeded itself.
	unsteadyTimeouts = 60
	// contactTimeouts is for how many election timeouts a voter counts as running after it has responded.
	contactTimeouts = 10
	// maxSkippedPauses limits the growth of abstention.penalty.
	maxSkippedPauses = 31
)

var errAbstaining = errors.New("this node could not keep its leadership, and lets the other voters campaign first")

// abstention decides when this node delays its campaign.
type abstention struct {
	self                              string
	heartbeatTimeout, electionTimeout time.Duration
	// expected is nil unless an election was announced; see Transport.ExpectElection.
	expected atomic.Pointer[expectedElection]

	mu sync.Mutex
	// last is the last known leader. lostAt is when this node lost it, or zero while a leader is known.
	last   string
	lostAt time.Time
	// unsteadyUntil is the time until which elections begin with a pause. paused reports that the current one did.
	unsteadyUntil time.Time
	paused        bool
	// skip is the number of re-elections that cause no pause, and penalty is the value that it last started from.
	skip, penalty int
}

// observe records a change of the leader, which is "" if none is known.
func (a *abstention) observe(leader string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if leader == "" {
		a.lostAt = time.Now()
		return
	}
	switch {
	case leader != a.self:
		if leader != a.last {
			a.skip, a.penalty = 0, 0
		}
	case a.paused && time.Since(a.lostAt) >= a.pause():
		a.penalty = min(2*a.penalty+1, maxSkippedPauses)
		a.skip, a.unsteadyUntil = a.penalty, time.Time{}
	case a.last == a.self && a.skip > 0:
		a.skip--
	case a.last == a.self:
		a.unsteadyUntil = time.Now().Add(unsteadyTimeouts * a.electionTimeout)
	}
	a.last, a.lostAt, a.paused = leader, time.Time{}, false
}

// pause is the time in which the other voters elect a leader. Raft notices a lost leader within three heartbeat
// timeouts, and a candidate that was rejected before then tries again within two election timeouts.
func (a *abstention) pause() time.Duration { return 3*a.heartbeatTimeout + 2*a.electionTimeout }

// check returns errAbstaining during a pause. The caller must know that a quorum without this node is running.
func (a *abstention) check() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := time.Now(); now.Before(a.unsteadyUntil) && (a.lostAt.IsZero() || now.Sub(a.lostAt) < a.pause()) {
		a.paused = true
		return errAbstaining
	}
	return nil
}

// ObserveLeader must be called with each change of the leader, and with "" if none is known. It does not block.
func (t *Transport) ObserveLeader(leader string) { t.abstention.observe(leader) }

// checkAbstention returns an error while this node leaves an election to the other voters.
func (t *Transport) checkAbstention() error {
	if expected := t.abstention.expected.Load(); expected != nil && expected.abstain {
		return errAwaitingSuccessor
	}
	voters, running := t.opt.Members.Voters(), 0
	for _, id := range voters {
		if id != t.opt.Self && t.peers.running(raft.ServerID(id), contactTimeouts*t.opt.ElectionTimeout) {
			running++
		}
	}
	if running <= len(voters)/2 {
		return nil
	}
	return t.abstention.check()
}
