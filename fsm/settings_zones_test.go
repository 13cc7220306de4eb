package fsm

import (
	"errors"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func TestLeaderZonesAreValidated(t *testing.T) {
	for zones, want := range map[string]string{
		"west,":                 "empty",
		"west, east":            "only ASCII",
		"we\x1bst":              "only ASCII",
		"west,east,west":        "twice",
		"west,none":             "reserved",
		"a,b,c,d,e,f,g,h,i":     "at most 8",
		strings.Repeat("z", 64): "limit is 63",
	} {
		err := write(OpSettings, Settings{LeaderZones: zones}.Value()).Validate()
		if !errors.Is(err, tree.ErrInvalid) || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), "leader_zones") {
			t.Errorf("%q gives %v, want an error with %q", zones, err, want)
		}
	}
}

func TestLeaderZonesAreStoredFromTheirLevel(t *testing.T) {
	set := func(d *driver, s Settings) Code {
		return d.step(d.encode(Transaction{Operations: []Operation{write(OpSettings, s.Value())}})).Code
	}
	if code := set(newDriver(t, ZoneLevel-1), Settings{LeaderZones: "west"}); code != CodeInvalid {
		t.Errorf("below their level: %v", code)
	}
	d := newDriver(t, ZoneLevel)
	for _, c := range []struct{ set, want Settings }{
		{Settings{LeaderZones: NoLeaderZones}, Settings{}},
		{Settings{LeaderZones: "us-west-2a,B_1.x"}, Settings{LeaderZones: "us-west-2a,B_1.x"}},
		{Settings{Voters: 5}, Settings{Voters: 5, LeaderZones: "us-west-2a,B_1.x"}},
		{Settings{LeaderZones: NoLeaderZones}, Settings{Voters: 5}},
	} {
		code := set(d, c.set)
		s := restored(t, persist(t, d.Machine)).State()
		if code != CodeOK || s.Chosen() != c.want {
			t.Errorf("after %+v: %v and %+v, want %+v", c.set, code, s.Chosen(), c.want)
		}
		for record := range s.AuditTrail(s.LastAudited()-1, s.LastAudited()) {
			if got := record.Action.Arguments["leader_zones"]; got != c.set.LeaderZones {
				t.Errorf("the audit trail has %q, want %q", got, c.set.LeaderZones)
			}
		}
	}
}
