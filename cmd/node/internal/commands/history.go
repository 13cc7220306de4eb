package commands

import (
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"math"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// historyFlags holds the flags of history.
type historyFlags struct {
	readFlags
	// limit is the maximum number of changes, and before their exclusive upper bound. 0 means none.
	limit  int
	before uint64
}

func newHistoryCommand() *cobra.Command {
	var flags historyFlags
	cmd := &cobra.Command{
		Use:   "history PATH",
		Short: "List the past changes of an item",
		Long: `history lists the changes of the item at PATH and its descendants, newest
first, as far back as the cluster retains them. The item need not exist any
more. Each change has its revision, reasons, time and author, and the old and
new value of each part that differs: + is added, - is removed and ~ is changed.

With --json it prints one object per change. The object also has the item's
whole "old" and "new" value, unless the item is large.

A note on standard error says how to continue, or where the history ends.`,
		Example: `  node history users.anna
  node history users --limit 100 --before 8120
  node history users --limit 0 --json`,
		Args:              cli.Arguments("PATH"),
		ValidArgsFunction: flags.CompletePath,
	}
	cmd.Flags().IntVarP(&flags.limit, "limit", "n", 20, "maximum number of changes to list, or 0 for all")
	cmd.Flags().Uint64Var(&flags.before, "before", 0, "list only the changes before this `revision`")
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := cli.ParsePath(args[0])
		if err != nil {
			return cli.Usagef(cmd, "PATH: %w", err)
		}
		if flags.limit < 0 {
			return cli.Usagef(cmd, "--limit %d: want 0 or more", flags.limit)
		}
		return flags.list(cmd, path)
	}
	return cmd
}

// list prints the changes of the item at path, a page at a time.
func (f *historyFlags) list(cmd *cobra.Command, path tree.Path) error {
	options, err := f.options(cmd)
	if err != nil {
		return err
	}
	nodes, err := f.Client(cmd)
	if err != nil {
		return err
	}
	defer nodes.Close()
	before := f.before
	for left := cmp.Or(f.limit, math.MaxInt); left > 0; {
		page, err := nodes.History(cmd.Context(), path, before, left, options...)
		if err != nil {
			return err
		}
		for _, change := range page.Changes {
			if err := f.print(cmd.OutOrStdout(), change); err != nil {
				return err
			}
		}
		if page.Next == 0 {
			fmt.Fprintf(cmd.ErrOrStderr(), "no earlier changes; the oldest retained revision is %d\n", page.Oldest)
			return nil
		}
		before, left = page.Next, left-len(page.Changes)
	}
	fmt.Fprintf(cmd.ErrOrStderr(), "for earlier changes, use --before %d\n", before)
	return nil
}

// print writes one change as text or as a line of JSON.
func (f *historyFlags) print(out io.Writer, change api.ItemChange) error {
	if f.JSON {
		encoder := json.NewEncoder(out)
		encoder.SetEscapeHTML(false)
		return encoder.Encode(change)
	}
	title := fmt.Sprintf("revision %d (%s)", change.Revision, strings.Join(change.Reasons, ", "))
	if !change.Time.IsZero() {
		title += fmt.Sprintf(" at %s by %s", change.Time.Format(time.RFC3339Nano), term.EscapeUnprintable(change.Author))
	}
	_, err := fmt.Fprint(out, title, "\n", differencesText(change.Changes, change.Summaries, change.Omitted, change.Revision-1, change.Revision))
	return err
}

// differencesText returns a line for each difference between two revisions.
func differencesText(changes []api.Change, summaries []api.ChangeSummary, omitted int, from, to uint64) string {
	var lines []string
	for _, part := range changes {
		switch path := term.Path(part.Path); {
		case part.Old == nil:
			lines = append(lines, fmt.Sprintf("  + %s: %s", path, part.New))
		case part.New == nil:
			lines = append(lines, fmt.Sprintf("  - %s: %s", path, part.Old))
		default:
			lines = append(lines, fmt.Sprintf("  ~ %s: %s -> %s", path, part.Old, part.New))
		}
	}
	for _, part := range summaries {
		switch path, old, next := term.Path(part.Path), term.Count(part.OldItems, "item"), term.Count(part.NewItems, "item"); {
		case part.OldItems == 0:
			lines = append(lines, fmt.Sprintf("  + %s (%s)", path, next))
		case part.NewItems == 0:
			lines = append(lines, fmt.Sprintf("  - %s (%s)", path, old))
		default:
			lines = append(lines, fmt.Sprintf("  ~ %s (%s -> %s)", path, old, next))
		}
	}
	if omitted -= len(summaries); omitted > 0 {
		lines = append(lines, fmt.Sprintf("  … %s not shown: use get with --rev %d and --rev %d", term.Count(omitted, "difference"), from, to))
	}
	for i := range lines {
		lines[i] = term.EscapeUnprintable(lines[i]) + "\n"
	}
	return strings.Join(lines, "")
}
