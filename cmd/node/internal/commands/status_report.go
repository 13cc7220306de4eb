package commands

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/term"
)

// printReports writes the reports as JSON, or as a table with one row per address and notes below.
func printReports(out io.Writer, reports []report, asJSON bool) error {
	if asJSON {
		text, err := json.Marshal(map[string]any{"nodes": reports})
		if err != nil {
			return fmt.Errorf("cannot encode the status: %w", err)
		}
		_, err = fmt.Fprintln(out, string(text))
		return err
	}
	var rows []string
	for _, r := range reports {
		rows = append(rows, r.row())
	}
	if _, err := fmt.Fprintln(out, term.Table("MEMBER\tROLE\tLEADER\tTERM\tREADY\tREVISION\tDIGEST\tITEMS\tADDRESS", rows)); err != nil {
		return err
	}
	return printNotes(out, reports)
}

// printNotes lists the members without a report, why nodes have stopped or are not ready, the lag of
// mirrors, how far back the history reaches, and the memory of the node that is closest to its limit.
func printNotes(out io.Writer, reports []report) error {
	var notes, work strings.Builder
	ids, failed := unreportedMembers(reports)
	if len(ids) > 0 {
		fmt.Fprintf(&notes, "no status from %s", strings.Join(ids, ", "))
		if len(ids) > failed {
			notes.WriteString(": list all nodes in --addr to see them")
		}
		notes.WriteByte('\n')
	}
	var fullest api.Memory
	unready := false
	for _, r := range reports {
		s := r.status
		if s.Error != "" {
			fmt.Fprintf(&notes, "%s has stopped: %s\n", s.ID, s.Error)
		} else if s.NotReady != "" {
			fmt.Fprintf(&notes, "%s is not ready: %s\n", s.ID, strings.TrimPrefix(s.NotReady, "not ready: "))
			unready = unready || s.Role != mirrorRole
		}
		if note := mirrorNote(s); note != "" {
			notes.WriteString(note + "\n")
		}
		work.WriteString(workText(s))
		if m := s.Memory; isSmallMirror(s) {
			notes.WriteString(smallMirrorText(s))
		} else if m.Limit > 0 && (fullest.Limit == 0 || cluster.Memory(m).Share() > cluster.Memory(fullest).Share()) {
			fullest = m
		}
	}
	if unready {
		notes.WriteString("until a restarted node has caught up, it shows an older state than it has on disk\n")
	}
	notes.WriteString(oldestText(reports) + backupText(reports) + memoryText(fullest) + work.String())
	_, err := io.WriteString(out, notes.String())
	return err
}

// backupText returns a line about the last good backup and one about a failure, preferably as the
// leader reports them, or "" without automatic backups.
func backupText(reports []report) (text string) {
	var b api.BackupStatus
	for _, r := range reports {
		if r.status.Backup.Every > 0 && (b.Every == 0 || r.status.Role == string(cluster.RoleLeader)) {
			b = r.status.Backup
		}
	}
	if b.Name != "" {
		text = fmt.Sprintf("last good backup: %v old, revision %d, %s\n", time.Duration(b.Age)*time.Second, b.Revision, term.EscapeUnprintable(b.Name))
	} else if b.Every > 0 {
		text = "last good backup: none\n"
	}
	if b.Problem != "" {
		text += "backups are failing: " + term.EscapeUnprintable(b.Problem) + "\n"
	}
	return text
}

// isSmallMirror reports whether a status has the limit of a mirror with less memory than the members.
func isSmallMirror(s api.Status) bool { return s.Role == mirrorRole && s.Memory.LimitedBy == s.ID }

func smallMirrorText(s api.Status) string {
	return fmt.Sprintf("%s has less memory than the members: its state uses %s; it stops following at %s, and resumes at %s\n",
		term.EscapeUnprintable(s.ID), term.ByteSize(s.Memory.State), term.ByteSize(2*s.Memory.Limit), term.ByteSize(s.Memory.Limit))
}

// workText returns a line with a node's memory beside the state by kind, or "" if it uses none.
func workText(s api.Status) string {
	w := s.WorkMemory
	var parts []string
	for _, kind := range []struct {
		name  string
		bytes int64
	}{
		{"watches", w.Watches}, {"queries", w.Queries}, {"history", w.History},
		{"old trees", w.OldTrees}, {"request bodies", w.Bodies}, {"snapshots", w.Snapshots},
	} {
		if kind.bytes > 0 {
			parts = append(parts, kind.name+" "+term.ByteSize(kind.bytes))
		}
	}
	if w.Waiting > 0 {
		parts = append(parts, fmt.Sprint("waiting requests ", w.Waiting))
	}
	if len(parts) == 0 {
		return ""
	}
	return fmt.Sprintf("memory: work on %s uses %s of %s: %s\n", term.EscapeUnprintable(s.ID), term.ByteSize(w.Used), term.ByteSize(w.Limit), strings.Join(parts, ", "))
}

// oldestText returns a line with the oldest revision that each node retains, or "" if no node reports one.
func oldestText(reports []report) string {
	var parts []string
	for _, r := range reports {
		var status struct{ Remembered *uint64 } // 0 is a valid revision
		if json.Unmarshal(r.Status, &status) == nil && status.Remembered != nil {
			parts = append(parts, fmt.Sprintf("%d on %s", *status.Remembered, r.status.ID))
		}
	}
	if len(parts) == 0 {
		return ""
	}
	return "oldest retained revision: " + strings.Join(parts, ", ") + "\n"
}

// row formats the report as a table row.
func (r report) row() string {
	s, address := r.status, strings.TrimPrefix(r.URL, "http://") // also a valid --addr
	if r.err != nil {
		return "?\tunknown\t\t\t\t\t\t\t" + address
	}
	ready := "no"
	if s.Ready {
		ready = "yes"
	}
	digest := term.ShortDigest(s.Digest)
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%d\t%s\t%d\t%s",
		s.ID, s.Role, cmp.Or(s.Leader, "-"), s.Term, ready, s.Revision, digest, s.Items, address)
}

// unreportedMembers returns the IDs of known members without a report, in order of first mention, and the
// number of addresses that failed. The two cannot be matched, because nodes know only each other's
// peer addresses, not their HTTP URLs.
func unreportedMembers(reports []report) (ids []string, failed int) {
	seen := make(map[string]bool)
	for _, r := range reports {
		if r.status.Role != mirrorRole { // a mirror's ID may equal a member's
			seen[r.status.ID] = true
		}
		if r.err != nil {
			failed++
		}
	}
	for _, r := range reports {
		for _, member := range r.Members {
			if !seen[member.ID] {
				seen[member.ID], ids = true, append(ids, member.ID)
			}
		}
	}
	return ids, failed
}

// unreachableNodes returns an error that lists the addresses that did not respond, or nil if all did.
func unreachableNodes(reports []report) error {
	var failed []error
	for _, r := range reports {
		if r.err != nil {
			failed = append(failed, r.err)
		}
	}
	if len(failed) == 0 || len(reports) == 1 {
		return errors.Join(failed...)
	}
	return fmt.Errorf("%d of %d nodes did not respond: %w", len(failed), len(reports), errors.Join(failed...))
}
