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
	const reason = "other voters would commit faster"
	samples, now := m.samples(), time.Now()
	if m.RunsLeaderWork() {
		m.worked = now
	}
	if len(samples) == 0 {
		return nil
	}
	latest := samples[len(samples)-1]
	candidates := filter(m.preference.substitutes(now), func(id string) bool {
		return !latest.members[id].Declines && samples.holdsLease(id, m.HeartbeatTimeout)
	})
	acceptedOverhead, chosenByOperator := m.preference.accepted(term, now)

	// A leader that the leader zones keep in office yields to faster disks and links. Its CPU is not compared here.
	if m.listed() && !chosenByOperator {
		idle := samples.withoutDelay(m.Self)
		faster := filter(candidates, func(id string) bool { return idle.outruns(id, m.Self, 1) })
		if len(faster) > 0 {
			return &Concern{Reason: reason, faster: faster}
		}
	}

	// Any leader yields if it has been overloaded since its leader work ended, unless the cluster's pause is in effect.
	sinceWork := samples.since(m.worked)
	if len(sinceWork) == 0 || m.pause.get(now).Left > 0 {
		return nil
	}
	faster := filter(candidates, func(id string) bool {
		return sinceWork.overloaded(m.Self, id, acceptedOverhead) &&
			sinceWork.outruns(id, m.Self, sinceWork.coverage()) &&
			sinceWork.relieves(id, m.Self)
	})
	if len(faster) == 0 {
		return nil
	}
	return &Concern{Reason: reason, faster: faster, overloaded: true}
}

// filter returns a new slice with the members that match.
func filter(ids []string, match func(id string) bool) []string {
	return slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return !match(id) })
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
