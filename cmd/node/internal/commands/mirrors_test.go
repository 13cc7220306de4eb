package commands

import (
	"strings"
	"testing"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/term"
)

func TestMirrorNote(t *testing.T) {
	for want, status := range map[string]api.Status{
		"": {ID: "a", Role: "leader"},
		"a has 300 mirrors: max behind 7, max delay 12.0 ms": {ID: "a", Mirrors: api.MirrorSummary{Count: 300, Behind: 7, Delay: 0.012}},
		"mirror m follows a and is up to date":               {ID: "m", Role: "mirror", Upstream: "a"},
		"mirror m follows a, and its state is 2.5s old":      {ID: "m", Role: "mirror", Upstream: "a", Staleness: 2.51},
		"mirror m is cut off, and its state is 1m30s old":    {ID: "m", Role: "mirror", Staleness: 90},
	} {
		if got := mirrorNote(status); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestMirrorTableEscapesWhatAMirrorChooses(t *testing.T) {
	table := mirrorTable([]api.Mirror{{ID: "x\x1b[2J\n\ty", Member: "a", Version: "v\r\n1"}})
	if strings.Count(table, "\n") != 1 || strings.ContainsAny(table, "\x1b\r") || !strings.Contains(table, `x\u001b[2J\u000a\u0009y`) {
		t.Errorf("table %q", table)
	}
}

func TestMirrorTableHasZonesOnlyWithLabels(t *testing.T) {
	mirrors := []api.Mirror{{ID: "x"}, {ID: "y", Zone: "west"}}
	if table := mirrorTable(mirrors[:1]); strings.Contains(table, "ZONE") {
		t.Errorf("without labels: %q", table)
	}
	if table := mirrorTable(mirrors); !strings.Contains(table, " ZONE\n") || !strings.Contains(table, " -\n") || !strings.HasSuffix(table, " west") {
		t.Errorf("with labels: %q", table)
	}
}

// A cut-off mirror has an old member list, and this one also has the ID of a member.
func TestStatusDoesNotTakeAMirrorForAMember(t *testing.T) {
	reports := []report{
		{status: api.Status{ID: "a", Role: "leader"}, Members: []api.Member{{ID: "a"}, {ID: "b"}}},
		{status: api.Status{ID: "b", Role: "mirror", NotReady: "no leader", Staleness: 5}, Members: []api.Member{{ID: "a"}}},
	}
	err := contradictions(reports)
	if err != nil {
		t.Error(err)
	}
	const want = "no status from b: list all nodes in --addr to see them\nb is not ready: no leader\nmirror b is cut off, and its state is 5s old\n"
	var notes strings.Builder
	if err := printNotes(&notes, reports); err != nil || notes.String() != want {
		t.Errorf("error %v, notes:\n%s", err, &notes)
	}
}

func TestTopOnACutOffMirrorShowsItsOwnState(t *testing.T) {
	view := topView{now: sample{
		members: []api.MemberReport{{ID: "a", Error: "unreachable"}},
		status:  api.Status{ID: "m", Role: "mirror", Term: 2, Revision: 9, Items: 4, Staleness: 5},
	}}
	rows := view.all()
	if rows[0].Text != "no leader, term 2, revision 9, 4 items" || rows[1].Kind != term.RowWarning || !strings.Contains(rows[1].Text, "5s old") ||
		rows[4].Kind != term.RowWarning || !strings.HasPrefix(rows[4].Text, "a ") {
		t.Errorf("rows %+v", rows)
	}
}
