package reconfig

import (
	"slices"
	"sync"
	"time"
)

// A leader yields to a voter that has been clearly faster for long enough; see window.outruns. What counts as a
// reason depends on who wants the leadership here:
//
//   - Any leader yields if its own disk or CPU is the cause; see window.overloaded. It does not while it runs work
//     that the transfer would cancel, because that work may be the load and would never finish. These transfers
//     are spaced across the cluster; see pause.
//   - A leader that the leader zones keep in office also yields to faster disks and links without those conditions,
//     because the preference brings the leadership back.
//
// A voter that was slow when it last led does not take over; see preference.gaveUp.

// outrun returns a Concern if this node leads term, and other voters would be clearly faster.
func (m *Manager) outrun(term uint64) *Concern {
	w, now := m.samples(), time.Now()
	if m.RunsLeaderWork() {
		m.worked = now
	}
	if len(w) == 0 {
		return nil
	}
	substitutes := slices.DeleteFunc(m.preference.substitutes(now), func(id string) bool {
		return w[len(w)-1].members[id].Declines || !w.holdsLease(id, m.HeartbeatTimeout)
	})
	concern := &Concern{Reason: "other voters would commit faster"}
	accepted, chosen := m.preference.accepted(term, now)
	if m.listed() && !chosen {
		idle := w.withoutDelay(m.Self)
		concern.faster = slices.DeleteFunc(slices.Clone(substitutes), func(id string) bool { return !idle.outruns(id, m.Self, 1) })
	}
	if w = w.since(m.worked); len(concern.faster) == 0 && len(w) > 0 && m.pause.get(now).Left <= 0 {
		concern.overloaded = true
		concern.faster = slices.DeleteFunc(substitutes, func(id string) bool {
			return !w.overloaded(m.Self, id, accepted) || !w.outruns(id, m.Self, w.coverage()) || !w.relieves(id, m.Self)
		})
	}
	if len(concern.faster) == 0 {
		return nil
	}
	return concern
}

// listed reports whether this node is in a leader zone.
func (m *Manager) listed() bool { return rankOf(m.leaderZones(), m.Zones.Of(m.Self)) < unranked }

// The pause lasts for leastPause, and grows by pauseGrowth up to mostPause if the next move comes before it is forgotten.
const leastPause, pauseGrowth, mostPause = time.Minute, 5, time.Hour

// pause is the cluster's pause after an overloaded leader has yielded to a faster voter. If the load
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

// get returns the pause, or zero if it is forgotten: it has been over for mostPause. A shorter memory would
// let a job that loads the leader every few minutes cause an election each time.
func (p *pause) get(now time.Time) pauseReport {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.length == 0 || now.Sub(p.ends) >= mostPause {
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
