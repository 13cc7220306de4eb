package commands

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
)

// memberHealth is what one node has found out about all members.
type memberHealth []api.MemberReport

// pollTimeoutFor returns the timeout for a poll of the members by the node with the given status.
func pollTimeoutFor(nodes *client.Client, status api.Status) time.Duration {
	if status.SchedulingDelay > 0 {
		return nodes.Timeout() // the request waits in that node's run queue, and the node's own poll takes longer too
	}
	return pollTimeout
}

// pollHealth has a node poll all members. It returns nil if that fails, because the rest of the output is still useful.
func pollHealth(ctx context.Context, nodes *client.Client, timeout time.Duration) memberHealth {
	reports, _ := nodes.WithTimeout(min(timeout, nodes.Timeout())).Survey(ctx)
	return reports
}

func (h memberHealth) of(id string) (api.MemberReport, bool) {
	if i := slices.IndexFunc(h, func(m api.MemberReport) bool { return m.ID == id }); i >= 0 {
		return h[i], true
	}
	return api.MemberReport{}, false
}

// cells returns the columns HEALTH and REVISION of a member.
func (h memberHealth) cells(id string) string {
	m, polled := h.of(id)
	state := "ok"
	switch {
	case !polled:
		return "unknown\t-"
	case m.Error != "":
		return "unreachable\t-"
	case !m.Ready:
		state = "not ready"
	case m.DiskLow:
		state = "disk low"
	case m.SchedulingDelay > 0:
		state = "short of CPU"
	}
	return fmt.Sprintf("%s\t%d", state, m.Revision)
}

// notes returns a line for each member that has not responded or is short of disk space or CPU time.
func (h memberHealth) notes() string {
	var notes strings.Builder
	for _, m := range h {
		if m.Error != "" {
			notes.WriteString(m.Error + "\n")
		} else if m.DiskLow {
			notes.WriteString("member " + m.ID + " is low on disk space\n")
		}
		notes.WriteString(shortageText(m.ID, m.SchedulingDelay))
	}
	return term.EscapeUnprintable(notes.String())
}

// shortageText returns a line about a node with the given scheduling delay in seconds, or "" if that is 0.
func shortageText(id string, delay float64) string {
	if delay == 0 {
		return ""
	}
	wait := time.Duration(delay * float64(time.Second)).Round(time.Millisecond)
	return fmt.Sprintf("%s is short of CPU time: its goroutines wait %v; see docs/overload.md\n", term.EscapeUnprintable(id), wait)
}

// pollOthers has one of the responding nodes, preferably a ready one, poll the members that have no report.
func pollOthers(ctx context.Context, nodes *client.Client, reports []report) {
	ids, _ := unreportedMembers(reports)
	if len(ids) == 0 {
		return
	}
	via := slices.IndexFunc(reports, func(r report) bool { return r.err == nil && r.status.Ready })
	if via < 0 {
		via = slices.IndexFunc(reports, func(r report) bool { return len(r.Members) > 0 })
	}
	timeout := pollTimeoutFor(nodes, reports[via].status)
	reports[via].Others = slices.DeleteFunc(pollHealth(ctx, nodes.Nodes()[via], timeout), func(m api.MemberReport) bool { return !slices.Contains(ids, m.ID) })
}

// otherRows returns the rows of the status table for the members that the node of r has polled.
func (r report) otherRows() (rows []string) {
	for _, m := range r.Others {
		cells := fmt.Sprintf("%s\t-\t%d\t%s\t%d\t-\t%d", m.Role, m.Term, yesNo[m.Ready], m.Revision, m.Items)
		if m.Error != "" {
			cells = "unreachable\t-\t-\t-\t-\t-\t-"
		}
		rows = append(rows, fmt.Sprintf("%s\t%s\tvia %s", m.ID, cells, term.EscapeUnprintable(r.status.ID)))
	}
	return rows
}
