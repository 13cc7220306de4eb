package commands

import (
	"bufio"
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newDiffCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "diff OLD NEW",
		Short: "List the items that differ between two backups",
		Long: `diff lists the items that were added (+), removed (-) or changed (~) between
two backups. It exits with status 0 whether or not they differ.` + storeHelp,
		Example:           "  node diff monday.gstate tuesday.gstate",
		Args:              cli.Arguments("OLD", "NEW"),
		ValidArgsFunction: cli.CompleteFile,
		RunE: func(cmd *cobra.Command, args []string) error {
			old, err := readBackup(cmd, args[0])
			if err != nil {
				return err
			}
			new, err := readBackup(cmd, args[1])
			if err != nil {
				return err
			}
			out := bufio.NewWriter(cmd.OutOrStdout())
			for change := range tree.Diff(old.Tree, new.Tree) {
				if line := differenceText(change); line != "" {
					fmt.Fprintln(out, line)
				}
			}
			return out.Flush()
		},
	}
}

// differenceText formats a change for diff, or returns "" if only metadata changed. Objects and
// arrays are shown without their children, which get separate lines.
func differenceText(change tree.Change) string {
	if !differs(change) {
		return ""
	}
	path := term.Path(change.Path.String())
	switch {
	case !change.Old.Exists():
		return "+ " + path + ": " + shallowText(change.New)
	case !change.New.Exists():
		return "- " + path + ": " + shallowText(change.Old)
	}
	return "~ " + path + ": " + shallowText(change.Old) + " -> " + shallowText(change.New)
}

// differs reports whether a change concerns the item itself, and not only its descendants or revisions.
func differs(change tree.Change) bool {
	return !change.Old.Exists() || !change.New.Exists() || shallowText(change.Old) != shallowText(change.New)
}

// shallowText formats the value of an item without its children.
func shallowText(i tree.Item) string {
	if i.IsLeaf() {
		return term.EscapeUnprintable(i.Value().String())
	}
	if i.Kind() == tree.Array {
		return "[]"
	}
	return "{}"
}
