package commands

import (
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/wal"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newInspectCommand() *cobra.Command {
	var asJSON bool
	var entries int
	var saveTo string
	cmd := &cobra.Command{
		Use:   "inspect DIR",
		Short: "Show the contents of a stopped node's data directory",
		Long: `inspect shows a node's identity, term and vote, snapshots, sessions, and the
last log entries with their writes. It changes nothing. Stop the node first,
or inspect a copy of DIR. If anything is corrupt, inspect reports it and
exits with status 1. Damage to the history of changes is only a warning: the
node starts nevertheless, and fetches those changes from another member.

Of a corrupt directory, --save saves the state up to the damage, and warns that
later writes are missing. The exit status is still 1, unless only a snapshot's
metadata is wrong and the state is complete.`,
		Example: `  node inspect data/a
  node inspect data/a --entries -1 --json | jq .entries
  node inspect snapshot/data --save state.gstate`,
		Args:              cli.Arguments("DIR"),
		ValidArgsFunction: cli.CompleteDirectory,
	}
	cmd.Flags().IntVar(&entries, "entries", 20, "number of log entries to show, from the end; -1 shows all")
	cmd.Flags().BoolVar(&asJSON, cli.JSONFlag, false, "print one JSON object")
	cmd.Flags().StringVar(&saveTo, "save", "", "save the directory's state as a backup in this `file`, instead of showing it")
	cmd.MarkFlagsMutuallyExclusive("save", cli.JSONFlag)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		var last []cluster.FolderEntry
		found, err := cluster.Inspect(args[0], storageOf(args[0]), func(e cluster.FolderEntry) {
			if last = append(last, e); entries >= 0 && len(last) > 2*entries {
				last = append(last[:0], last[len(last)-entries:]...)
			}
		})
		if err != nil {
			return err
		}
		if saveTo != "" && len(found.Damage) > 0 {
			if _, err := found.Backup(); err != nil {
				return saveDamagedDataDir(cmd, found, saveTo)
			}
			fmt.Fprintln(cmd.ErrOrStderr(), "warning: a snapshot is damaged, but the state is complete; inspect without --save lists the damage")
		}
		if saveTo != "" {
			if err = saveDataDir(cmd, found, saveTo); err == nil && storageOf(args[0]) == wal.Storage {
				// A lost last segment or a damaged last write looks like the result of an ordinary crash.
				fmt.Fprintf(cmd.ErrOrStderr(), "note: the wal storage cannot detect damage to the end of its log; "+
					"if the disk has failed, writes after revision %d may be missing\n", found.Tree.Revision())
			}
			return err
		}
		if entries >= 0 {
			last = last[max(len(last)-entries, 0):]
		}
		if asJSON {
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(dataDirJSON(found, last))
		} else {
			_, err = io.WriteString(cmd.OutOrStdout(), dataDirText(found, last))
		}
		if err == nil && len(found.Damage) > 0 {
			err = fmt.Errorf("%s is corrupt", args[0])
		}
		return err
	}
	return cmd
}

// saveDataDir writes the state of an inspected directory to a backup file.
func saveDataDir(cmd *cobra.Command, found cluster.Folder, name string) error {
	saved, err := found.Backup()
	if err != nil {
		return err
	}
	err = writeFile(cmd.Context(), name, 0o600, term.Unescaped(cmd.OutOrStdout()), func(w io.Writer) error {
		_, err := saved.WriteTo(w)
		return err
	})
	if err == nil && !isStdout(name) {
		_, err = fmt.Fprintln(cmd.OutOrStdout(), backupSummary(saved))
	}
	return err
}

// saveDamagedDataDir saves the readable state of a damaged directory. It returns an error even then, so that
// a script cannot take the file for a complete backup.
func saveDamagedDataDir(cmd *cobra.Command, found cluster.Folder, name string) error {
	revision := found.Tree.Revision()
	if revision == 0 {
		return fmt.Errorf("nothing was saved: the directory is corrupt, and no write is readable: %v", found.Damage[0])
	}
	if old, err := os.Stat(name); err == nil && !isStdout(name) && old.Mode().IsRegular() && old.Size() > 0 {
		return fmt.Errorf("nothing was saved: the directory is corrupt, and %s already exists and may be a better backup; choose a new name", name)
	}
	found.Damage = nil
	if err := saveDataDir(cmd, found, name); err != nil {
		return err
	}
	return fmt.Errorf("the backup was saved and can be restored, but the directory is corrupt: "+
		"any writes after revision %d (log entry %d) are missing, even acknowledged ones; inspect without --save lists the damage", revision, found.Applied)
}

func dataDirText(f cluster.Folder, entries []cluster.FolderEntry) string {
	var b strings.Builder
	line := func(format string, args ...any) {
		b.WriteString(term.EscapeUnprintable(fmt.Sprintf(format, args...)) + "\n")
	}
	line("member %q of cluster %q (%s), initial members %s", f.ID, f.Cluster, f.ClusterID, strings.Join(f.Founders, ", "))
	if f.Identity != "" {
		line("cluster identity %s", f.Identity)
	}
	line("term %d, voted for %q in term %d", f.Term, f.VotedFor, f.VotedIn)
	line("state as of entry %d: revision %d, %s, digest %v", f.Applied, f.Tree.Revision(), term.Count(f.Tree.Len(), "item"), f.Tree.Digest())
	for _, s := range f.Snapshots {
		if s.Err != nil {
			line("snapshot up to entry %d: cannot be read", s.Index)
			continue
		}
		line("snapshot up to entry %d of term %d: revision %d, %s, %s, members %s", s.Index, s.Term, s.Revision, term.Count(s.Items, "item"), term.ByteSize(s.Bytes), strings.Join(s.Members, ", "))
	}
	for _, s := range f.Sessions {
		line("session %d: last used by entry %d, %s retained from write %d", s.ID, s.Used, term.Count(s.Answers, "result"), s.Floor)
	}
	line("log with entries %d to %d", f.First, f.Last)
	for _, e := range entries {
		line("%s", entryText(e))
	}
	for _, damage := range f.Damage {
		line("corrupt: %v", damage)
	}
	for _, s := range f.Snapshots {
		supersedes := func(other cluster.FolderSnapshot) bool { return other.Err == nil && other.Index >= s.Index }
		if s.Err != nil && slices.ContainsFunc(f.Snapshots, supersedes) {
			line("warning: snapshot %s is damaged, but a newer one supersedes it: %v", s.Name, s.Err)
		}
	}
	for _, damage := range f.HistoryDamage {
		line("warning: the history is damaged, which does not prevent a start: %v", damage)
	}
	return b.String()
}

// entryText formats a log entry, with one line per command.
func entryText(e cluster.FolderEntry) string {
	head := fmt.Sprintf("  %d term %d  ", e.Index, e.Term)
	if e.Err != nil {
		return head + "cannot be read: " + e.Err.Error()
	}
	if len(e.Commands) == 0 {
		return head + e.Kind
	}
	return head + strings.Join(e.Commands, "\n"+strings.Repeat(" ", len(head)))
}

// dataDirJSON returns the contents of a data directory in the form that --json prints.
func dataDirJSON(f cluster.Folder, entries []cluster.FolderEntry) any {
	type object = map[string]any
	snapshots, sessions, log := []object{}, []object{}, []object{}
	for _, s := range f.Snapshots {
		snapshots = append(snapshots, object{
			"name": s.Name, "index": s.Index, "term": s.Term, "members": s.Members,
			"bytes": s.Bytes, "revision": s.Revision, "items": s.Items, "error": errorText(s.Err),
		})
	}
	for _, s := range f.Sessions {
		sessions = append(sessions, object{"id": s.ID, "used": s.Used, "silent_ms": s.Silent, "floor": s.Floor, "answers": s.Answers})
	}
	for _, e := range entries {
		log = append(log, object{"index": e.Index, "term": e.Term, "kind": e.Kind, "commands": e.Commands, "bytes": e.Bytes, "error": errorText(e.Err)})
	}
	return object{
		"id": f.ID, "cluster": f.Cluster, "cluster_id": f.ClusterID, "founders": f.Founders, "identity": f.Identity,
		"term": f.Term, "voted_for": f.VotedFor, "voted_in": f.VotedIn,
		"applied": f.Applied, "revision": f.Tree.Revision(), "items": f.Tree.Len(), "digest": f.Tree.Digest().String(),
		"first": f.First, "last": f.Last, "snapshots": snapshots, "sessions": sessions, "entries": log,
		"damage": errorTexts(f.Damage), "history_damage": errorTexts(f.HistoryDamage),
	}
}

// errorTexts returns the messages of errs. The result is never nil, so that it encodes as a JSON array.
func errorTexts(errs []error) []string {
	texts := []string{}
	for _, err := range errs {
		texts = append(texts, err.Error())
	}
	return texts
}

// errorText returns the message of err, or nil if err is nil.
func errorText(err error) any {
	if err == nil {
		return nil
	}
	return err.Error()
}

// storageOf detects the log storage of an existing data directory. It returns nil for bbolt.
func storageOf(dir string) *cluster.Storage {
	if _, err := os.Stat(filepath.Join(dir, wal.Storage.Name)); err == nil {
		return wal.Storage
	}
	return nil
}
