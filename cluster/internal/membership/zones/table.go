// Package zones tracks the zone in which each member runs.
//
// A zone describes a process and not the replicated state, so the members report it to each other directly. That
// needs no quorum and no feature level, and so works during an outage and during an upgrade.
package zones

import (
	"maps"
	"slices"
	"sync"
)

// Table is one node's knowledge of the members' zones. The zero Table is empty and ready for concurrent use.
type Table struct {
	mu sync.Mutex
	// zones has "" for a member that has reported no zone, and no entry for one about which nothing is known.
	zones map[string]string
	// processes has what each member last reported about itself.
	processes map[string]Process
}

// Process describes a running member.
type Process struct {
	// Started is its start in Unix nanoseconds, by its own clock. A change shows a restart.
	Started int64 `json:"started"`
	// Unreachable lists the members that did not respond in its last exchange. It must not be modified.
	Unreachable []string `json:"unreachable,omitempty"`
}

// Of returns the zone of a member, or "" if it has none or is unknown.
func (t *Table) Of(id string) string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.zones[id]
}

// Process returns what a member last reported about itself, which is zero in a cluster without zones.
func (t *Table) Process(id string) Process {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.processes[id]
}

// Replace sets the zones of all members, and keeps the map.
func (t *Table) Replace(zones map[string]string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.zones = zones
}

// report is the request and the response of peer.KindZones.
type report struct {
	// Zones is the sender's table, which includes the sender.
	Zones map[string]string `json:"zones"`
	Process
}

func (t *Table) reportOf(self string) report {
	t.mu.Lock()
	defer t.mu.Unlock()
	return report{maps.Clone(t.zones), t.processes[self]}
}

// learn stores the report of a member. What that says about other members may be outdated, so it only
// fills gaps. That is how a restarted node learns the zone of a member that is down.
func (t *Table) learn(from string, r report) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.zones == nil {
		t.zones = map[string]string{}
	}
	if t.processes == nil {
		t.processes = map[string]Process{}
	}
	t.zones[from], t.processes[from] = r.Zones[from], r.Process
	for id, zone := range r.Zones {
		if _, known := t.zones[id]; !known {
			t.zones[id] = zone
		}
	}
}

// keepOnly forgets all but the given members, and reports whether any of those has a zone.
func (t *Table) keepOnly(members []string) (labelled bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, zone := range t.zones {
		if slices.Contains(members, id) {
			labelled = labelled || zone != ""
		} else {
			delete(t.zones, id)
			delete(t.processes, id)
		}
	}
	return labelled
}
