package leadertask

import (
	"strings"
	"testing"

	"example.com/gstate/cluster/internal/membership/releases"
	"example.com/gstate/fsm/protocol"
)

func TestReportNamesWhoKeepsTheClusterBelowMinLevel(t *testing.T) {
	const known = protocol.KnownLevel
	for _, c := range []struct {
		leader, follower protocol.Level
		want             string
	}{
		{known, known, ""},
		{known, protocol.MinLevel, ""},
		{protocol.MinLevel, known, "leader a runs an older release"},
		{protocol.MinLevel, protocol.MinLevel - 1, "member b runs an older release"},
		{protocol.MinLevel - 1, known, "member a runs an older release"},
	} {
		members := []releases.Response{{ID: "a", Level: c.leader}, {ID: "b", Level: c.follower}, {ID: "c", Err: errUnreachable}}
		got := describeTooOld(members, "a", known)
		if !strings.HasPrefix(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("with a leader at level %d and a follower at level %d: got %q, want %q", c.leader, c.follower, got, c.want)
		}
	}
}
