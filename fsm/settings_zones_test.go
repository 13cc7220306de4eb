package fsm

import (
	"testing"

	"example.com/gstate/fsm/protocol"
)

func TestLeaderZonesAreStoredFromTheirLevel(t *testing.T) {
	set := func(d *driver, s Settings) protocol.Code {
		return d.step(d.encode(protocol.Transaction{Operations: []protocol.Operation{write(protocol.OpSettings, s.Value())}})).Code
	}
	if code := set(newDriver(t, protocol.ZoneLevel-1), Settings{LeaderZones: "west"}); code != protocol.CodeInvalid {
		t.Errorf("below their level: %v", code)
	}
	d := newDriver(t, protocol.ZoneLevel)
	for _, c := range []struct{ set, want Settings }{
		{Settings{LeaderZones: protocol.NoLeaderZones}, Settings{}},
		{Settings{LeaderZones: "us-west-2a,B_1.x"}, Settings{LeaderZones: "us-west-2a,B_1.x"}},
		{Settings{Voters: 5}, Settings{Voters: 5, LeaderZones: "us-west-2a,B_1.x"}},
		{Settings{LeaderZones: protocol.NoLeaderZones}, Settings{Voters: 5}},
	} {
		code := set(d, c.set)
		s := restored(t, persist(t, d.Machine)).State()
		if code != protocol.CodeOK || s.Chosen() != c.want {
			t.Errorf("after %+v: %v and %+v, want %+v", c.set, code, s.Chosen(), c.want)
		}
		for record := range s.AuditTrail(s.LastAudited()-1, s.LastAudited()) {
			if got := record.Action.Arguments["leader_zones"]; got != c.set.LeaderZones {
				t.Errorf("the audit trail has %q, want %q", got, c.set.LeaderZones)
			}
		}
	}
}
