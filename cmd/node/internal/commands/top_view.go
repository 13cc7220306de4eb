package commands

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// maxLargest is how many of the largest children of the root are shown.
const maxLargest = 5

// topView is the display state of top. Rates come from the difference between two samples.
type topView struct{ before, now sample }

// next makes taken the current sample.
func (v *topView) next(taken sample) { v.before, v.now = v.now, taken }

// Rows returns at least one row, fitted to the given size.
func (v *topView) Rows(width, height int, _ time.Time) []term.Row {
	rows := v.all()
	rows = rows[:max(min(len(rows), height), 1)]
	for i, r := range rows {
		rows[i].Text = term.FitToWidth(r.Text, width)
	}
	return rows
}

// all returns the status line and the tables.
func (v *topView) all() []term.Row {
	if v.now.err != nil {
		return []term.Row{{Kind: term.RowWarning, Text: term.OneLine(v.now.err)}}
	}
	rows := []term.Row{{Kind: term.RowStatus, Text: v.title()}}
	for _, table := range []string{v.members(), mirrorSummaryTable(v.now.mirrors), v.stages(), v.largest()} {
		if table == "" {
			continue
		}
		heading, body, _ := strings.Cut(table, "\n")
		rows = append(rows, term.Row{Kind: term.RowSame, Text: ""}, term.Row{Kind: term.RowMore, Text: heading})
		for line := range strings.Lines(body) {
			rows = append(rows, term.Row{Kind: term.RowSame, Text: strings.TrimRight(line, " \n")})
		}
	}
	for i, m := range v.now.members {
		if m.Error != "" {
			rows[3+i].Kind = term.RowWarning // after the title, a blank row and the heading
		}
	}
	if s := v.now.status; s.Role == mirrorRole {
		note := term.Row{Kind: term.RowSame, Text: mirrorNote(s)}
		if !s.Ready {
			note.Kind = term.RowWarning
		}
		rows = slices.Insert(rows, 1, note)
	}
	return rows
}

// latest returns the report with the highest revision. A mirror that reaches no member has only its own.
func (v *topView) latest() (latest api.MemberReport) {
	if s := v.now.status; s.Role == mirrorRole && s.Upstream == "" {
		latest = api.MemberReport{Term: s.Term, Revision: s.Revision, Items: s.Items}
	}
	for _, m := range v.now.members {
		if m.Error == "" && m.Revision >= latest.Revision {
			latest = m
		}
	}
	return latest
}

// title summarizes the leader and the size of the state.
func (v *topView) title() string {
	leader, latest := "no leader", v.latest()
	for _, m := range v.now.members {
		if m.Role == "leader" && m.Term >= latest.Term {
			leader = "leader " + m.ID
		}
	}
	return fmt.Sprintf("%s, term %d, revision %d, %s", leader, latest.Term, latest.Revision, term.Count(latest.Items, "item"))
}

// members returns the table of members.
func (v *topView) members() string {
	var rows []string
	for _, m := range v.now.members {
		if m.Error != "" {
			rows = append(rows, m.ID+"\tunreachable\t-\t-\t-\t-\t-")
			continue
		}
		role, ready := m.Role, "no"
		if !m.Voter {
			role = "nonvoter"
		}
		if m.Ready {
			ready = "yes"
		}
		rate, latency := v.rateAndLatency(totalIncrease(v.before.writes, v.now.writes, m.ID))
		rows = append(rows, fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%s\t%s",
			m.ID, role, ready, v.latest().Revision-m.Revision, rate, latency, milliseconds(m.RoundTrip)))
	}
	return term.Table("MEMBER\tROLE\tREADY\tBEHIND\tWRITES/S\tLATENCY\tROUND TRIP", rows)
}

// stages returns the table of write stages, summed over the nodes that returned metrics.
func (v *topView) stages() string {
	var rows []string
	for _, name := range []string{"queue", "forward", "commit", "apply"} {
		var all latencyTotal
		for stage := range v.now.stages {
			if stage.name == name {
				one := totalIncrease(v.before.stages, v.now.stages, stage)
				all = latencyTotal{all.writes + one.writes, all.seconds + one.seconds}
			}
		}
		rate, latency := v.rateAndLatency(all)
		rows = append(rows, name+"\t"+rate+"\t"+latency)
	}
	return term.Table("STAGE\tWRITES/S\tLATENCY", rows)
}

// largest returns the table of the top-level items with the most descendants.
func (v *topView) largest() string {
	var rows []string
	for _, item := range v.now.largest[:min(len(v.now.largest), maxLargest)] {
		rows = append(rows, fmt.Sprintf("%s\t%d", term.Path(tree.Path{item.Key}.String()), item.Items))
	}
	return term.Table("LARGEST\tITEMS", rows)
}

// rateAndLatency formats the write rate and mean latency. Both are "-" until the second sample.
func (v *topView) rateAndLatency(all latencyTotal) (rate, latency string) {
	if v.before.at.IsZero() {
		return "-", "-"
	}
	rate, latency = fmt.Sprintf("%.0f", all.writes/v.now.at.Sub(v.before.at).Seconds()), "-"
	if all.writes > 0 {
		latency = milliseconds(all.seconds / all.writes)
	}
	return rate, latency
}

// milliseconds formats a duration given in seconds.
func milliseconds(seconds float64) string { return fmt.Sprintf("%.1f ms", 1000*seconds) }
