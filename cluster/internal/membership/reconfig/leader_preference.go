package reconfig

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/fsm/protocol"
)

// ManualLeaderTime is how long a preference for other zones leaves a leader that an operator has chosen.
const ManualLeaderTime = 15 * time.Minute

// stableTimes is how long a voter must have been healthy before the leadership moves to it, by the number
// of its zone's setbacks. A zone that keeps failing therefore gets the leadership only a few times.
var stableTimes = [...]time.Duration{15 * time.Second, 15 * time.Second, 40 * time.Second, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute}

// forgetSetbacks is how long a zone must keep the leadership to clear its setbacks.
const forgetSetbacks = 10 * time.Minute

// A leader that proves slow within trialTime declines the preference for leastDecline, and for declineGrowth times as
// long after each repetition, up to mostDecline. Its timings as a follower have not predicted its speed.
const trialTime, leastDecline, declineGrowth, mostDecline = 2 * time.Minute, time.Minute, 5, time.Hour

// unranked is the rank of a zone that the setting does not list.
const unranked = protocol.MaxLeaderZones

// leaderZones is the result of fsm.State.LeaderZones.
type leaderZones struct {
	list    string
	version uint64
}

// rankOf returns the position of zone in the setting. Lower is better.
func rankOf(setting leaderZones, zone string) int {
	if rank := slices.Index(strings.Split(setting.list, ","), zone); rank >= 0 && zone != "" {
		return rank
	}
	return unranked
}

// preference finds the voters that should lead because of their zones. Every member keeps one, and observes
// the leaders while it follows, so the leader after a failure knows how often that zone has failed before.
// The zero preference is ready for concurrent use.
type preference struct {
	mu sync.Mutex
	// A change of setting clears zones, the manual choice and the time of declining.
	setting leaderZones
	zones   [unranked]zoneRecord // by rank
	// leading is the zone of the last known leader, which has had the leadership since the given time.
	leading string
	since   time.Time
	// An operator has chosen this node as the leader of chosenTerm, at the time chosen. Its timing.overhead
	// was chosenOverhead then.
	chosenTerm     uint64
	chosen         time.Time
	chosenOverhead time.Duration
	// This node declines the leadership for the duration declining, which began at the time declined.
	declining time.Duration
	declined  time.Time
	// explained is when explain last returned true.
	explained time.Time
	// members is the autopilot's last poll, or nil unless this node leads.
	members []health
}

type zoneRecord struct {
	// setbacks counts how often the zone has lost the leadership to a worse one, or has failed to take it.
	setbacks int
	// tried is the time of this node's last failed attempt to transfer the leadership there.
	tried time.Time
}

func (r zoneRecord) stableTime() time.Duration {
	return stableTimes[min(r.setbacks, len(stableTimes)-1)]
}

func (p *preference) configure(setting leaderZones) {
	if setting != p.setting {
		p.setting, p.zones, p.chosenTerm, p.declining = setting, [unranked]zoneRecord{}, 0, 0
	}
}

// observe records the current setting and the zone of the current leader. If that is a setback for the
// former leader's zone, observe returns that zone and its new stable time.
func (p *preference) observe(setting leaderZones, zone string, now time.Time) (lost string, stable time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.configure(setting); zone == p.leading {
		return "", 0
	}
	if former := rankOf(setting, p.leading); former < unranked {
		if now.Sub(p.since) >= forgetSetbacks {
			p.zones[former].setbacks = 0
		}
		if former < rankOf(setting, zone) {
			p.zones[former].setbacks++
			lost, stable = p.leading, p.zones[former].stableTime()
		}
	}
	p.leading, p.since = zone, now
	return lost, stable
}

// choose records that an operator wants this node to lead in term, although it has the given overhead.
func (p *preference) choose(setting leaderZones, term uint64, overhead time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configure(setting)
	p.chosenTerm, p.chosen, p.chosenOverhead = term, now, overhead
}

// accepted returns the overhead with which an operator has chosen this node for term, while that choice holds.
func (p *preference) accepted(term uint64, now time.Time) (overhead time.Duration, chosen bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.manual(term, now) {
		return 0, false
	}
	return p.chosenOverhead, true
}

// polled stores a copy of the autopilot's poll.
func (p *preference) polled(members []health) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.members = slices.Clone(members)
}

// failed records a failed transfer to zone. disrupted reports that the attempt has delayed writes.
func (p *preference) failed(zone string, disrupted bool, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if rank := rankOf(p.setting, zone); rank < unranked {
		if p.zones[rank].tried = now; disrupted {
			p.zones[rank].setbacks++
		}
	}
}

// best returns the best listed zone that has other voters fit to lead, and those voters. leaving reports
// that the leadership will move in any case. fast reports whether a voter is fast enough.
func (p *preference) best(now time.Time, leaving bool, fast func(health) bool) (zone string, voters []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.setting.list == "" {
		return "", nil
	}
	best := unranked
	for _, h := range p.members {
		rank := rankOf(p.setting, h.zone)
		if rank == unranked || !p.fitToLead(h, p.zones[rank], now, leaving) || !fast(h) {
			continue
		}
		switch cmp.Compare(rank, best) {
		case -1:
			best, zone, voters = rank, h.zone, []string{h.id}
		case 0:
			voters = append(voters, h.id)
		}
	}
	return zone, voters
}

// fitToLead reports whether h is another voter that has been stable for long enough, and reaches every
// member that this leader serves.
func (p *preference) fitToLead(h health, record zoneRecord, now time.Time, leaving bool) bool {
	stable := record.stableTime()
	healthy := stable
	if leaving && (stable == stableTimes[0] || h.zone == p.leading) {
		healthy, stable = 0, 2*healthPollInterval // a new leader has not watched any voter for long
	}
	return h.voter && !h.self && h.healthyFor(healthy, now) && now.Sub(h.lastIsolating) >= stable && now.Sub(record.tried) >= stable
}

// wants reports whether the leader of term, which is this node, should hand over to zone.
func (p *preference) wants(zone string, term uint64, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return !p.manual(term, now) && rankOf(p.setting, zone) < rankOf(p.setting, p.leading)
}

func (p *preference) manual(term uint64, now time.Time) bool {
	return term == p.chosenTerm && now.Sub(p.chosen) < ManualLeaderTime
}

// outranked reports whether a better zone than this leader's has a healthy voter.
func (p *preference) outranked() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.ContainsFunc(p.members, func(h health) bool {
		return h.voter && !h.healthySince.IsZero() && rankOf(p.setting, h.zone) < rankOf(p.setting, p.leading)
	})
}

// substitutes returns the voters that may replace this leader if it is slow.
func (p *preference) substitutes(now time.Time) (voters []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for _, h := range p.members {
		if p.fitToLead(h, zoneRecord{}, now, true) {
			voters = append(voters, h.id)
		}
	}
	return voters
}

// gaveUp records that this node has handed over because of a Concern, after it had led for the given time.
func (p *preference) gaveUp(led time.Duration, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if led >= forgetSetbacks || now.Sub(p.declined) >= 2*mostDecline {
		p.declining = 0
	}
	if led < trialTime {
		p.declined, p.declining = now, min(max(declineGrowth*p.declining, leastDecline), mostDecline)
	}
}

// declines reports whether the leadership must not move to this node for its zone or its speed.
func (p *preference) declines(setting leaderZones, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configure(setting)
	return now.Sub(p.declined) < p.declining
}

// explainInterval is how often the leader logs why it does not follow the preference.
const explainInterval = 10 * time.Minute

// explain returns true at most once per explainInterval.
func (p *preference) explain(now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	due := now.Sub(p.explained) >= explainInterval
	if due {
		p.explained = now
	}
	return due
}
