package mirror

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/fsm/protocol"
)

var zonedMembers = []Member{{ID: "a", Zone: "east"}, {ID: "b"}, {ID: "c", Zone: "west"}, {ID: "d", Zone: "west"}}

// alphabetical returns an order that breaks ties by ID.
func alphabetical(zone string) *order {
	return &order{zone, map[string]ranking{"a": {rank: 1}, "b": {rank: 2}, "c": {rank: 3}, "d": {rank: 4}}}
}

func TestOrderOfMembers(t *testing.T) {
	for name, test := range map[string]struct {
		zone, leader, followed, failed string
		ended                          bool
		want                           string
	}{
		"no zone":                {leader: "c", want: "abdc"},
		"no zone, failed":        {leader: "c", failed: "b", want: "abdc"},
		"no member in the zone":  {zone: "north", leader: "a", failed: "b", want: "bcda"},
		"leader in another zone": {zone: "west", leader: "a", want: "cdba"},
		"leader in the zone":     {zone: "west", leader: "c", want: "dcab"},
		"feed ended":             {zone: "west", leader: "a", followed: "c", ended: true, want: "dbac"},
		"failed":                 {zone: "west", leader: "a", failed: "c", want: "dbac"},
		"failed, but followed":   {zone: "west", leader: "a", followed: "c", failed: "c", want: "cdba"},
	} {
		o, got := alphabetical(test.zone), ""
		o.failed(Status{ID: test.failed, Members: zonedMembers}.sender())
		for _, m := range o.sorted(Status{ID: test.followed, Leader: test.leader, Members: zonedMembers}, test.ended) {
			got += m.ID
		}
		if got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestAvoidanceDoublesAndResets(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		o := alphabetical("east")
		for _, seconds := range []time.Duration{30, 60, 120, 240, 480, 960, 960, 30} {
			if seconds == 30 {
				time.Sleep(maxAvoidance + time.Second)
			}
			began := time.Now()
			for o.failed(zonedMembers[0]); o.sorted(Status{Members: zonedMembers}, false)[0].ID != "a"; {
				time.Sleep(10 * time.Second)
			}
			if got := time.Since(began); got != seconds*time.Second {
				t.Errorf("avoided for %v, want %v", got, seconds*time.Second)
			}
		}
	})
}

func TestInvalidZoneIsNotReported(t *testing.T) {
	m := newMember(t, 0)
	for zone, want := range map[string]string{"west": "west", "none": "", "a\nb": "", strings.Repeat("a", protocol.MaxZoneBytes+1): ""} {
		if got := m.registry.add(Report{Zone: zone}).report.Zone; got != want {
			t.Errorf("%q is reported as %q", zone, got)
		}
	}
}

func TestRelayRejectsLeaderZones(t *testing.T) {
	m := newMember(t, 0)
	for _, list := range []string{"west", protocol.NoLeaderZones} {
		if err := checkCommand(m.command(protocol.Operation{Kind: protocol.OpSettings, Value: protocol.Settings{LeaderZones: list}.Value()})); err != ErrMembership {
			t.Errorf("%s: %v", list, err)
		}
	}
}
