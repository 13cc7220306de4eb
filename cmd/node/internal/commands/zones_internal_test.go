package commands

import (
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
)

// reportOfZones has the members a, b and so on in the listed zones. "-" is no zone, "!" marks an
// unreachable member, and "?" a non-voter.
func reportOfZones(list string, commitIndex uint64) report {
	r := report{status: api.Status{CommitIndex: commitIndex}}
	for i, zone := range strings.Fields(list) {
		m := api.Member{ID: string(rune('a' + i)), Zone: strings.Trim(zone, "-!?"), Voter: !strings.Contains(zone, "?")}
		if r.Members = append(r.Members, m); strings.Contains(zone, "!") {
			r.Others = append(r.Others, api.MemberReport{Member: m, Error: "unreachable"})
		}
	}
	return r
}

func TestStatusNamesCriticalZones(t *testing.T) {
	const critical = "warning: the loss of zone x would lose the quorum: it has "
	for list, want := range map[string]string{
		"- - -!":       "",
		"x y z x? -?!": "",
		"x x y y z":    "",
		"v w x y z!":   "",
		"x y! z!":      "",
		"x x y z?":     critical + "2 of 3 voters\n",
		"x x y z":      critical + "2 of 4 voters\n",
		"x y z!":       "warning: with c down, the loss of zone x or y would lose the quorum\n",
		"x x! y y z":   "warning: with b down, the loss of zone y would lose the quorum\n",
		"x - -":        "no zone is known for b, c: until every voter has one, a poor spread may go unnoticed and is not corrected\n",
	} {
		if got := zoneText([]report{reportOfZones(list, 1)}); got != want {
			t.Errorf("%s: got %q, want %q", list, got, want)
		}
	}
	outdated, current, withoutZones := reportOfZones("x y z", 1), reportOfZones("x x z", 2), reportOfZones("- - -", 3)
	if got := zoneText([]report{{}, outdated, current, withoutZones}); got != critical+"2 of 3 voters\n" {
		t.Errorf("with differing lists: got %q", got)
	}
}
