package commands

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// restoreHelp is the help text shared by restore and import.
const restoreHelp = `

All other items are removed, except leased and ephemeral items that clients
currently hold, such as locks. The replacement is one atomic write, and
watchers see it as one change. Revisions jump above any that this or a lost
cluster can have issued, so stale writes are still rejected. revert undoes the
replacement, unless the command warns that it is too large for the history.

On a terminal, the command shows what would be lost and asks first, unless
--yes, --if-empty or --if-unmodified is given. It never asks if standard input
or standard error is redirected.

--timeout is the longest time without progress. If the response is lost, the
exit status is 7.`

type restoreFlags struct {
	cli.ClientFlags
	// empty and unmodified are the preconditions --if-empty and --if-unmodified.
	empty      bool
	unmodified uint64
	// dry only shows what would change, and yes skips the confirmation.
	dry, yes bool
	// source names the file of an import, for the audit trail.
	source string
}

var errNotEmpty = &cli.HintedError{Err: errors.New("the cluster is not empty"), Hint: "list its items with 'node tree', or omit --if-empty to replace them", Code: cli.ExitConflict}

func (r *restoreFlags) register(cmd *cobra.Command) {
	cmd.Flags().BoolVar(&r.empty, "if-empty", false, "proceed only if the cluster has no items")
	cmd.Flags().Uint64Var(&r.unmodified, "if-unmodified", 0, "proceed only if nothing changed after this `revision`")
	cmd.Flags().BoolVar(&r.dry, "dry-run", false, "show what would be lost, check the memory limit and change nothing")
	cmd.Flags().BoolVarP(&r.yes, "yes", "y", false, "do not ask for confirmation on a terminal")
	r.ClientFlags.Register(cmd)
}

// replace replaces the cluster's state with b and prints the result.
func (r *restoreFlags) replace(cmd *cobra.Command, b cluster.Backup) error {
	data, err := encodeBackup(b)
	if err != nil {
		return err
	}
	if warnOfLostHistory(cmd, &r.ClientFlags, nil, 0, false); r.dry || r.asks(cmd) {
		current, err := download(cmd, &r.ClientFlags, false, io.Discard)
		if err != nil {
			return err
		}
		if r.dry {
			return r.dryRun(cmd, current, b, data)
		}
		if err := previewOf(current, b).ask(cmd, "the cluster's state"); err != nil {
			return err
		}
	}
	items := b.Tree.Len()
	return r.Call(cmd, nil, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		shown := term.NewProgress(cmd.ErrOrStderr(), cmd.Name())
		defer shown.End()
		options := append(optionIf(r.empty, client.IfEmpty()), optionIf(cmd.Flags().Changed("if-unmodified"), client.IfUnmodified(r.unmodified))...)
		revision, err := nodes.Restore(ctx, bytes.NewReader(data), int64(len(data)), append(options, raw, client.AsImport(r.source), client.OnProgress(shown.Show))...)
		if r.empty && !r.JSON && errors.Is(err, client.ErrConflict) {
			err = errNotEmpty
		}
		return fmt.Sprintf("revision %d, %s", revision, term.Count(items, "item")), explainRestore(err)
	})
}

// encodeBackup measures b before it encodes it, because a buffer that grows takes up to four times the memory.
func encodeBackup(b cluster.Backup) ([]byte, error) {
	size, err := b.WriteTo(io.Discard)
	if err != nil {
		return nil, err
	}
	data := bytes.NewBuffer(make([]byte, 0, size))
	_, err = b.WriteTo(data)
	return data.Bytes(), err
}

// explainRestore replaces the hint for a request that is too large, because a backup cannot be split. Such a
// rejection comes from a proxy, or from a service that wraps its node.
func explainRestore(err error) error {
	if !errors.Is(err, client.ErrTooLarge) {
		return err
	}
	return &cli.HintedError{Err: err, Code: cli.ExitUsage,
		Hint: "send it directly to a node, or start a new cluster from a backup with 'node run --restore-from FILE'"}
}

func newRestoreCommand() *cobra.Command {
	var flags restoreFlags
	cmd := &cobra.Command{
		Use:   "restore FILE|-",
		Short: "Replace the cluster's state with a backup",
		Long: `restore verifies a backup and replaces the state of a new or running cluster
with it. Leases resume with the time they had left.` + storeHelp + restoreHelp,
		Example: `  node restore monday.gstate --if-empty
  node restore monday.gstate --if-unmodified 8120`,
		Args:              cli.Arguments("FILE"),
		ValidArgsFunction: cli.CompleteFile,
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		b, err := readBackup(cmd, args[0])
		if err != nil {
			return err
		}
		return flags.replace(cmd, b.Backup)
	}
	return cmd
}

// previewLines is how many removed or overwritten items a preview lists.
const previewLines = 20

// preview is what a restore would do to the cluster's items.
type preview struct {
	added, overwritten, removed int
	// held counts the leased and ephemeral items that stay although the backup lacks them.
	held int
	// losses describes the first removed and overwritten items.
	losses []string
}

// previewOf compares the cluster's current state with the one that would replace it.
func previewOf(current, next cluster.Backup) preview {
	var p preview
	held, above := map[string]bool{}, map[string]bool{}
	live := map[string]bool{}
	for _, d := range current.Declarations() {
		live[d.Path.String()] = d.Class == cluster.ClassLive
	}
	for _, item := range current.Temporary() {
		preserved := item.Leased || item.Ephemeral
		for n := range item.Path { // a claim within a live recipe stays with its owner
			preserved = preserved || live[item.Path[:n].String()]
		}
		if preserved && isVacant(next.Tree, item.Path) {
			p.held++
			held[item.Path.String()] = true
			for n := range item.Path {
				above[item.Path[:n].String()] = true
			}
		}
	}
	stays := func(path tree.Path) bool {
		for n := range path {
			if held[path[:n+1].String()] {
				return true
			}
		}
		return above[path.String()]
	}
	for change := range tree.Diff(current.Tree, next.Tree) {
		switch {
		case !differs(change) || len(change.Path) == 0 || p.held > 0 && !change.New.Exists() && stays(change.Path):
			continue
		case !change.Old.Exists():
			p.added++
			continue
		case !change.New.Exists():
			p.removed++
		default:
			p.overwritten++
		}
		if len(p.losses) < previewLines {
			p.losses = append(p.losses, fmt.Sprintf("%.160s\n", differenceText(change)))
		}
	}
	return p
}

// isVacant reports whether t has neither an item at path nor a leaf above it.
func isVacant(t *tree.Tree, path tree.Path) bool {
	for n := range path {
		if item, ok := t.Get(path[:n+1]); ok && (item.IsLeaf() || n+1 == len(path)) {
			return false
		}
	}
	return true
}

func (p preview) String() string {
	text := strings.Join(p.losses, "")
	if more := p.removed + p.overwritten - len(p.losses); more > 0 {
		text += fmt.Sprintf("... and %d more\n", more)
	}
	text += fmt.Sprintf("this would remove %s, overwrite %d and add %d", term.Count(p.removed, "item"), p.overwritten, p.added)
	if p.held > 0 {
		text += "; it would keep " + term.Count(p.held, "leased or ephemeral item")
	}
	return text + "\n"
}

// dryRun prints what replacing current with b would do. It fails as the restore would
// if a condition does not hold or b exceeds the memory limit.
func (r *restoreFlags) dryRun(cmd *cobra.Command, current, b cluster.Backup, encoded []byte) error {
	revision := current.Tree.Revision()
	if r.empty && current.Tree.Len() > 0 {
		return errNotEmpty
	}
	if cmd.Flags().Changed("if-unmodified") && (current.Tree.Root().Newest() > r.unmodified || r.unmodified > revision) {
		return &cli.HintedError{Err: fmt.Errorf("conflict: the cluster is at revision %d, not %d", revision, r.unmodified), Hint: "nothing was changed", Code: cli.ExitConflict}
	}
	if err := r.checkFits(cmd, encoded); err != nil {
		return err
	}
	return r.printPreview(cmd, previewOf(current, b), revision)
}

func (r *restoreFlags) printPreview(cmd *cobra.Command, p preview, revision uint64) error {
	response := fmt.Appendf(nil, `{"revision":%d,"removed":%d,"overwritten":%d,"added":%d,"held":%d}`, revision, p.removed, p.overwritten, p.added, p.held)
	return r.PrintResponse(cmd, response, fmt.Sprintf("%vnothing was changed; the cluster is at revision %d", p, revision))
}

// checkFits has a node check an encoded backup against the limits of a restore.
func (r *restoreFlags) checkFits(cmd *cobra.Command, encoded []byte) error {
	nodes, err := r.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	_, err = nodes.Restore(cmd.Context(), bytes.NewReader(encoded), int64(len(encoded)), client.DryRun())
	return explainRestore(err)
}

// asks reports whether to ask before data is replaced: not in a script, and not if a flag
// already says when to proceed.
func (r *restoreFlags) asks(cmd *cobra.Command) bool {
	return !r.yes && !r.empty && !cmd.Flags().Changed("if-unmodified") && isInteractive(cmd)
}

// ask shows p and asks whether to replace what, unless nothing would be lost.
func (p preview) ask(cmd *cobra.Command, what string) error {
	if p.removed+p.overwritten == 0 {
		return nil
	}
	return askToProceed(cmd, fmt.Sprintf("%vReplace %s?", p, what))
}
