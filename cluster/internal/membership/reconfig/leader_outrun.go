package reconfig

import (
	"slices"
	"sync"
	"time"
)

// A leader yields to a voter that has been clearly faster for long enough; see window.outruns. Three things
// keep the leadership from moving without a gain:
//
//   - Only the leader zones say where the leader should be. Any other leader yields only if its own disk or CPU is
//     the cause, and never because of its links; see window.overloaded.
//   - A voter that was slow when it last led does not take over; see preference.gaveUp.
//   - Moves between voters outside the leader zones are spaced across the cluster; see pause.

// outrun returns a Concern if this node leads term, and other voters would be clearly faster.
func (m *Manager) outrun(term uint64) *Concern {
	w := m.samples()
	if !w.complete() {
		return nil
	}
	now := time.Now()
	accepted, chosen := m.preference.accepted(term, now)
	listed := m.listed()
	if !listed && m.pause.get(now).Left > 0 {
		return nil
	}
	faster := slices.DeleteFunc(m.preference.substitutes(now), func(id string) bool {
		return w[len(w)-1].members[id].Declines || !w.outruns(id, m.Self) || !w.holdsLease(id, m.HeartbeatTimeout) ||
			(chosen || !listed) && !w.overloaded(m.Self, id, accepted)
	})
	if len(faster) == 0 {
		return nil
	}
	return &Concern{Reason: "other voters would commit faster", faster: faster}
}

// listed reports whether this node is in a leader zone.
func (m *Manager) listed() bool { return rankOf(m.leaderZones(), m.Zones.Of(m.Self)) < unranked }

// The pause lasts for leastPause, and grows by pauseGrowth up to mostPause if the next move comes before it is forgotten.
const leastPause, pauseGrowth, mostPause = time.Minute, 5, time.Hour

// pause is the cluster's pause after a leader outside the leader zones has yielded to a faster voter. If the load
// follows the leadership, each leader is slow in turn, so a pause that each node kept for itself would let the
// leadership circle. A leader therefore adopts the latest pause that a member reports. The zero value is no
// pause, and is ready for concurrent use.
type pause struct {
	mu     sync.Mutex
	ends   time.Time
	length time.Duration
}

// pauseReport describes a pause without reference to a clock.
type pauseReport struct {
	Length time.Duration `json:"length"`
	// Left is negative once the pause has ended.
	Left time.Duration `json:"left"`
}

// get returns the pause, or zero if it is forgotten: it has been over for as long again.
func (p *pause) get(now time.Time) pauseReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.length == 0 || now.Sub(p.ends) >= p.length {
		return pauseReport{}
	}
	return pauseReport{Length: p.length, Left: p.ends.Sub(now)}
}

// begin starts the next pause.
func (p *pause) begin(now time.Time) {
	length := min(max(pauseGrowth*p.get(now).Length, leastPause), mostPause)
	p.adopt(pauseReport{Length: length, Left: length}, now)
}

// adopt replaces the pause with a member's, if that began later. Reports of one pause differ by their time in
// transit, which must not prolong it.
func (p *pause) adopt(report pauseReport, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	length := min(report.Length, mostPause)
	ends := now.Add(min(report.Left, length))
	if length > 0 && ends.Sub(p.ends) > leastPause/2 {
		p.ends, p.length = ends, length
	}
}
