package table

import (
	"fmt"
	"strings"
	"time"
)

// columns has fixed widths, so that each row can be printed as soon as it ends.
const columns = "%-20s %6s %9v %6v %6v %12v %10v %13v %7s %7s %7s %7v %13s %6s  %s"

// Header returns the line above the results.
func Header() string {
	return fmt.Sprintf(columns, "row", "queue", "elections", "writes", "failed", "failed-reads", "lost-locks", "lost-sessions",
		"median", "longest", "resume", "unready", "probe/longest", "served", "verdict")
}

// shownFindings limits the printed findings of a row.
const shownFindings = 12

// String returns the row's figures in one line, followed by its findings. A figure that does not apply is a dash.
func (r Result) String() string {
	resume, unready, probe, served, verdict := "-", "-", "-", "-", "PASS"
	if r.row.required.outage > 0 {
		resume = seconds(r.outage)
	}
	if r.row.required.ready {
		unready, probe = fmt.Sprint(r.unready), seconds(r.medianProbe)+"/"+seconds(r.longestProbe)
	}
	if r.row.handler.Cost > 0 {
		served = percent(r.served)
	}
	var findings []string
	if len(r.Violations) > 0 {
		verdict, findings = "FAIL", r.Violations
	} else if len(r.Undecided) > 0 {
		verdict, findings = "INCONCLUSIVE", r.Undecided
	}
	lines := []string{fmt.Sprintf(columns, r.row.Name, seconds(r.queue), r.elections, r.writes, r.failedWrites, r.failedReads,
		r.lostLocks, r.lostSessions, seconds(r.median), seconds(r.longest), resume, unready, probe, served, verdict)}
	lines = append(lines, findings[:min(len(findings), shownFindings)]...)
	if hidden := len(findings) - shownFindings; hidden > 0 {
		lines = append(lines, fmt.Sprintf("and %d more", hidden))
	}
	return strings.Join(lines, "\n    ")
}

func seconds(d time.Duration) string { return fmt.Sprintf("%.2fs", d.Seconds()) }

func percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }
