package commands

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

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
	for _, item := range current.Temporary() {
		if (item.Leased || item.Ephemeral) && isVacant(next.Tree, item.Path) {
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
		line := differenceText(change)
		switch {
		case line == "" || len(change.Path) == 0 || p.held > 0 && !change.New.Exists() && stays(change.Path):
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
			p.losses = append(p.losses, fmt.Sprintf("%.160s\n", line))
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

// printPreview prints the result of a dry run at a revision.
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
	if status, err := nodes.Status(cmd.Context()); err != nil || status.Memory.Limit == 0 {
		return err // a node of the first release has neither a memory limit nor dry runs
	}
	_, err = nodes.Restore(cmd.Context(), bytes.NewReader(encoded), int64(len(encoded)), client.DryRun())
	return err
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
