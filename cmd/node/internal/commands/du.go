package commands

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newDuCommand() *cobra.Command {
	var flags cli.ClientFlags
	var depth, limit int
	cmd := &cobra.Command{
		Use:   "du [PATH]",
		Short: "Show which items take the most memory",
		Long: `du shows the estimated memory of PATH, or of the whole tree, and of its
children, largest first. ITEMS counts an item's descendants. It lists at most
1000 items, and sums up the others. It exits with status 3 if PATH does not
exist.

The state that status reports is larger by its leases, quotas and other
bookkeeping.`,
		Example: `  node du
  node du users --depth 2 --limit 5`,
		Args:              flags.WithPath(cli.OptionalArgument("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().IntVarP(&depth, "depth", "d", 1, "`number` of levels to show below PATH")
	cmd.Flags().IntVar(&limit, "limit", 20, "`number` of children to show for each item")
	registerRev(cmd, readPast)
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		if depth < 0 || depth > tree.MaxDepth {
			return "", cli.Usagef(cmd, "--depth %d: want 0 to %d", depth, tree.MaxDepth)
		}
		if limit < 1 || limit > api.MaxListed {
			return "", cli.Usagef(cmd, "--limit %d: want 1 to %d", limit, api.MaxListed)
		}
		sizes, err := nodes.Sizes(ctx, flags.Path, depth, limit, append(revOption(cmd), raw)...)
		return strings.TrimSuffix(term.Table("MEMORY\tSHARE\tITEMS\tPATH", sizeRows(sizes.Subtree, sizes.Memory, "")), "\n"), err
	})
}

// sizeRows returns the rows of s and of its descendants, with their shares of total.
func sizeRows(s api.Subtree, total int64, indent string) []string {
	row := func(memory, items int64, name string) string {
		return fmt.Sprintf("%s\t%.0f%%\t%d\t%s", term.ByteSize(memory), 100*float64(memory)/float64(max(total, 1)), items, indent+name)
	}
	rows := []string{row(s.Memory, s.Items, pathOrRootText(s.Path))}
	memory, items := s.Memory-tree.Internals.EstimateMemory(1, len(s.Key)), s.Items-int64(len(s.Children)+s.Omitted)
	for _, child := range s.Children {
		rows = append(rows, sizeRows(child, total, indent+"  ")...)
		memory, items = memory-child.Memory, items-child.Items
	}
	if s.Omitted > 0 {
		rows = append(rows, row(max(memory, 0), items, fmt.Sprintf("  (%d more)", s.Omitted)))
	}
	return rows
}

func pathOrRootText(path string) string {
	if path == "" {
		return "(root)"
	}
	return term.Path(path)
}

// largestText returns a line with the largest subtrees if a node warns of its memory, and otherwise "".
func largestText(reports []report) string {
	for _, r := range reports {
		if warning := r.status.MemoryWarning; warning != nil && len(warning.Largest) > 0 {
			var parts []string
			for _, s := range warning.Largest {
				parts = append(parts, fmt.Sprintf("%s (%s)", term.Path(s.Path), term.ByteSize(s.Memory)))
			}
			return "memory: the largest subtrees are " + strings.Join(parts, ", ") + "\n"
		}
	}
	return ""
}
