package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newStatusCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the status of each node",
		Long: `status queries every address in --addr and prints the status that each node
reports. Nodes at the same revision have the same digest. Below the table, it
says why a node is not ready, the oldest revision in each node's history, and
how much of the memory limit the state uses. It also gives the number and the
worst lag of each member's mirrors, and says how stale a mirror is.
It names each node that is short of CPU time.

If nodes have zones, it shows them, and warns when the loss of one zone would
lose the quorum. The warning does not affect the exit status.

One address is enough to see every member's health: that node polls the
members that are not in --addr, and their rows say "via" and its ID. Those
rows do not affect the exit status, and have "-" for what the poll does not
report. A node that knows no leader has "none" in the column LEADER.

After the table, it exits with status 6 if a node in --addr does not respond
or is not ready, as without a quorum. It exits with status 1 if nodes
disagree about the cluster name, the members, the leader of a term or the
digest of a revision.`,
		Example: `  node status --addr 127.0.0.1:8001,127.0.0.1:8002,127.0.0.1:8003
  node status --json`,
		Args: cli.Arguments(),
	}
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		reports := pollAll(cmd.Context(), nodes)
		if contradictions(reports) != nil {
			// During an election a node may briefly report the old leader with the new term, so
			// poll again.
			reports = pollAll(cmd.Context(), nodes)
		}
		pollOthers(cmd.Context(), nodes, reports)
		if err := printReports(cmd.OutOrStdout(), reports, flags.JSON); err != nil {
			return err
		}
		return assess(reports)
	})
	return cmd
}

// report is the result of polling one address.
type report struct {
	// URL is the polled address.
	URL string `json:"url"`
	// Status is the raw status response, or nil on error.
	Status json.RawMessage `json:"status,omitempty"`
	// Members is the node's member list.
	Members []api.Member `json:"members,omitempty"`
	// Others has the health of the members without a report, if this node has polled them.
	Others memberHealth `json:"others,omitempty"`
	// Error is the message of err, or empty.
	Error string `json:"error,omitempty"`

	status api.Status
	// err is why the poll failed, or nil.
	err error
}

// pollAll polls all addresses concurrently and returns the reports in address order. It waits for
// the slowest node, up to the client's timeout.
func pollAll(ctx context.Context, nodes *client.Client) []report {
	reports := make([]report, len(nodes.Addresses()))
	var polls sync.WaitGroup
	for i, node := range nodes.Nodes() {
		polls.Go(func() {
			r := report{URL: node.Addresses()[0]}
			if r.status, r.err = node.Status(ctx, client.RawResponse((*[]byte)(&r.Status))); r.err == nil {
				r.Members, r.err = node.Members(ctx)
			}
			if r.err != nil {
				r.Status, r.Error = nil, term.OneLine(r.err)
			}
			reports[i] = r
		})
	}
	polls.Wait()
	return reports
}

// claim is a fact from a node's status on which all nodes must agree. Only claims with the same
// subject, such as the leader of a term, can conflict.
type claim struct{ subject, value, nodeID string }

// claims returns the claims of r in the order in which an operator should check them. It omits
// values that the node does not know.
func (r report) claims() []claim {
	var claims []claim
	add := func(subject, value string) {
		if value != "" {
			claims = append(claims, claim{subject, value, r.status.ID})
		}
	}
	ids := make([]string, len(r.Members))
	for i, member := range r.Members {
		ids[i] = member.ID
	}
	slices.Sort(ids)
	add("cluster name", r.status.Cluster)
	add("cluster identity", r.status.Identity)
	if len(ids) > 0 && r.status.Role != mirrorRole { // a mirror learns of a change later, or not at all while cut off
		add("members", "["+strings.Join(ids, ", ")+"]")
	}
	add(fmt.Sprintf("the leader of term %d as", r.status.Term), r.status.Leader)
	add(fmt.Sprintf("the digest of revision %d as", r.status.Revision), r.status.Digest)
	return claims
}

// contradictions returns an error that lists each subject on which the reports disagree, with the
// first two nodes that differ. It returns nil if they agree.
func contradictions(reports []report) error {
	first := make(map[string]claim)
	reported := make(map[string]bool)
	var found []error
	for _, r := range reports {
		for _, c := range r.claims() {
			known, ok := first[c.subject]
			switch {
			case !ok:
				first[c.subject] = c
			case known.value != c.value && !reported[c.subject]:
				reported[c.subject] = true
				found = append(found, fmt.Errorf("%s reports %s %s, but %s reports %s", known.nodeID, c.subject, known.value, c.nodeID, c.value))
			}
		}
	}
	return errors.Join(found...)
}

// assess returns an error if the reports disagree, an address did not respond, or a node is not ready,
// in that order of precedence.
func assess(reports []report) error {
	found := contradictions(reports)
	if found == nil {
		return cmp.Or(unreachableNodes(reports), unreadyNodes(reports))
	}
	return &cli.HintedError{
		Err:  errors.Join(fmt.Errorf("the nodes disagree: %w", found), unreachableNodes(reports)),
		Hint: "check that --addr lists only nodes of one cluster; if it does, stop writing and preserve the data directories",
	}
}

// printReports writes the reports as JSON, or as a table with one row per address and notes below.
func printReports(out io.Writer, reports []report, asJSON bool) error {
	if asJSON {
		return json.NewEncoder(out).Encode(map[string]any{"nodes": reports})
	}
	var rows, zones []string
	for _, r := range reports {
		rows, zones = append(rows, r.row()), append(zones, r.status.Zone)
	}
	for _, r := range reports {
		rows = append(rows, r.otherRows()...)
		for _, other := range r.Others {
			zones = append(zones, other.Zone)
		}
	}
	if _, err := fmt.Fprintln(out, tableWithZones("MEMBER\tROLE\tLEADER\tTERM\tREADY\tREVISION\tDIGEST\tITEMS\tADDRESS", rows, zones)); err != nil {
		return err
	}
	return printNotes(out, reports)
}

// printNotes lists the members without a report, why nodes have stopped or are not ready, the lag of
// mirrors, critical zones, how far back the history reaches, and the memory of the node that is closest to its limit.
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
	for _, r := range reports {
		s := r.status
		if s.Error != "" {
			fmt.Fprintf(&notes, "%s has stopped: %s\n", s.ID, s.Error)
		} else if s.NotReady != "" {
			fmt.Fprintf(&notes, "%s is not ready: %s\n", s.ID, strings.TrimPrefix(s.NotReady, cluster.ErrNotReady.Error()+": "))
			if s.ServesStoredState {
				fmt.Fprintf(&notes, "%s has not caught up since it started, and serves its stored state, which may be old\n", s.ID)
			} else if s.Role != mirrorRole && s.CommitIndex == 0 { // Raft does not persist the commit index
				fmt.Fprintf(&notes, "%s has not caught up since it started, so it may show an older state than it has on disk\n", s.ID)
			}
		} else if s.Progress != "" {
			fmt.Fprintf(&notes, "%s is %s\n", s.ID, term.EscapeUnprintable(s.Progress))
		}
		notes.WriteString(shortageText(s.ID, s.SchedulingDelay) + r.Others.notes())
		if note := mirrorNote(s); note != "" {
			notes.WriteString(note + "\n")
		}
		if s.Conflict != "" {
			fmt.Fprintf(&notes, "Node %q has a conflict: %q. See \"Two clusters\" in docs/runbooks.md.\n", s.ID, s.Conflict)
		}
		work.WriteString(workText(s))
		if m := s.Memory; isSmallMirror(s) {
			notes.WriteString(smallMirrorText(s))
		} else if m.Limit > 0 && (fullest.Limit == 0 || cluster.Memory(m).Share() > cluster.Memory(fullest).Share()) {
			fullest = m
		}
	}
	notes.WriteString(levelText(reports) + zoneText(reports) + oldestText(reports) + backupText(reports) + memoryText(fullest) + largestText(reports) + work.String())
	_, err := io.WriteString(out, notes.String())
	return err
}

// levelText returns a line about what holds the feature level back, preferably as the leader reports it, or "".
func levelText(reports []report) (text string) {
	for _, r := range reports {
		if s := r.status; s.LevelHeldBack != "" && (text == "" || s.Role == string(cluster.RoleLeader)) {
			text = fmt.Sprintf("the feature level is %d instead of %d: %s\n", s.Level, s.KnownLevel, s.LevelHeldBack)
		}
	}
	return text
}

// backupText returns a line about the last good backup and one about each failure, preferably as the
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
		text += "backup problem: " + term.EscapeUnprintable(b.Problem) + "\n"
	}
	if b.RetentionProblem != "" {
		text += "old backups are not deleted: " + term.EscapeUnprintable(b.RetentionProblem) + "\n"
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
		{"queued writes", w.Writes}, {"idempotency keys", w.Keys},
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

var yesNo = map[bool]string{true: "yes", false: "no"}

func (r report) row() string {
	s, address := r.status, strings.TrimPrefix(r.URL, "http://") // also a valid --addr
	if r.err != nil {
		return "?\tunknown\t\t\t\t\t\t\t" + address
	}
	return fmt.Sprintf("%s\t%s\t%s\t%d\t%s\t%d\t%s\t%d\t%s",
		s.ID, s.Role, cmp.Or(s.Leader, "none"), s.Term, yesNo[s.Ready], s.Revision, term.ShortDigest(s.Digest), s.Items, address)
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
		for _, other := range r.Others {
			seen[other.ID] = true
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

// unreadyNodes returns an error that lists the nodes that report that they are not ready, or nil if none does.
func unreadyNodes(reports []report) error {
	var ids []string
	for _, r := range reports {
		if r.err == nil && !r.status.Ready {
			ids = append(ids, r.status.ID)
		}
	}
	if len(ids) == 0 {
		return nil
	}
	return &cli.HintedError{Err: fmt.Errorf("not ready: %s", strings.Join(ids, ", ")), Hint: "see the reason in the output", Code: cli.ExitUnavailable}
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
	what, all := "did not respond", errors.Join(failed...)
	if errors.Is(all, client.ErrUnauthenticated) || errors.Is(all, client.ErrForbidden) {
		what = "did not report their status"
	}
	return fmt.Errorf("%d of %d nodes %s: %w", len(failed), len(reports), what, all)
}
