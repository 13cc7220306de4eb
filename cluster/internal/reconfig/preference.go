package reconfig

import (
	"cmp"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/fsm"
)

// ManualLeaderTime is how long a preference for other zones leaves a leader that an operator has chosen.
const ManualLeaderTime = 15 * time.Minute

// stableTimes is how long a voter must have been healthy before the leadership moves to it, by the number
// of its zone's setbacks. A zone that keeps failing therefore gets the leadership only a few times.
var stableTimes = [...]time.Duration{15 * time.Second, 15 * time.Second, 40 * time.Second, 2 * time.Minute, 5 * time.Minute, 10 * time.Minute}

// forgetSetbacks is how long a zone must keep the leadership to clear its setbacks.
const forgetSetbacks = 10 * time.Minute

// unranked is the rank of a zone that the setting does not list.
const unranked = fsm.MaxLeaderZones

// rankOf returns the position of zone in setting, which is fsm.Settings.LeaderZones. Lower is better.
func rankOf(setting, zone string) int {
	if rank := slices.Index(strings.Split(setting, ","), zone); rank >= 0 && zone != "" {
		return rank
	}
	return unranked
}

// preference finds the voters that should lead because of their zones. Every member keeps one, and observes
// the leaders while it follows, so the leader after a failure knows how often that zone has failed before.
// The zero preference is ready for concurrent use.
type preference struct {
	mu sync.Mutex
	// setting is fsm.Settings.LeaderZones. A change clears zones and the manual choice.
	setting string
	zones   [unranked]zoneRecord // by rank
	// leading is the zone of the last known leader, which has had the leadership since the given time.
	leading string
	since   time.Time
	// An operator has chosen this node as the leader of chosenTerm, at the time chosen.
	chosenTerm uint64
	chosen     time.Time
	// members is the autopilot's last poll, or nil unless this node leads.
	members []health
}

type zoneRecord struct {
	// setbacks counts how often the zone has lost the leadership to a worse one, or has failed to take it.
	setbacks int
	// tried is the time of this node's last failed attempt to transfer the leadership there.
	tried time.Time
}

func (p *preference) configure(setting string) {
	if setting != p.setting {
		p.setting, p.zones, p.chosenTerm = setting, [unranked]zoneRecord{}, 0
	}
}

// observe records the current setting and the zone of the current leader.
func (p *preference) observe(setting, zone string, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.configure(setting); zone == p.leading {
		return
	}
	if former := rankOf(setting, p.leading); former < unranked {
		if now.Sub(p.since) >= forgetSetbacks {
			p.zones[former].setbacks = 0
		}
		if former < rankOf(setting, zone) {
			p.zones[former].setbacks++
		}
	}
	p.leading, p.since = zone, now
}

// choose records that an operator wants this node to lead in term.
func (p *preference) choose(setting string, term uint64, now time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.configure(setting)
	p.chosenTerm, p.chosen = term, now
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

// best returns the best listed zone that has other voters fit to lead, and those voters.
func (p *preference) best(now time.Time) (zone string, voters []string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.setting == "" {
		return "", nil
	}
	best := unranked
	for _, h := range p.members {
		rank := rankOf(p.setting, h.zone)
		if rank == unranked || !p.fitToLead(h, p.zones[rank], now) {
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
func (p *preference) fitToLead(h health, record zoneRecord, now time.Time) bool {
	stable := stableTimes[min(record.setbacks, len(stableTimes)-1)]
	return h.voter && !h.self && h.healthyFor(stable, now) && now.Sub(h.lastIsolating) >= stable && now.Sub(record.tried) >= stable
}

// wants reports whether the leader of term, which is this node, should hand over to zone.
func (p *preference) wants(zone string, term uint64, now time.Time) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	manual := term == p.chosenTerm && now.Sub(p.chosen) < ManualLeaderTime
	return !manual && rankOf(p.setting, zone) < rankOf(p.setting, p.leading)
}
