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
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

func newHistoryCommand() *cobra.Command {
	var flags readFlags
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
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	limit := cmd.Flags().IntP("limit", "n", 20, "maximum number of changes to list, or 0 for all")
	first := cmd.Flags().Uint64("before", 0, "list only the changes before this `revision`")
	flags.register(cmd)
	flags.Register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		if *limit < 0 {
			return cli.Usagef(cmd, "--limit %d: want 0 or more", *limit)
		}
		options, err := flags.options(cmd)
		if err != nil {
			return err
		}
		before := *first
		for left := cmp.Or(*limit, math.MaxInt); left > 0; {
			page, err := nodes.History(cmd.Context(), flags.Path, before, left, options...)
			if err != nil {
				return err
			}
			for _, change := range page.Changes {
				if err := printChange(cmd.OutOrStdout(), change, flags.JSON); err != nil {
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
	})
	return cmd
}

func printChange(out io.Writer, change api.ItemChange, asJSON bool) error {
	if asJSON {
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
