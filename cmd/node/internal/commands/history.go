package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newHistoryCommand() *cobra.Command {
	var flags logFlags
	cmd := &cobra.Command{
		Use:   "history [PATH]",
		Short: "List the past changes of an item",
		Long: `history lists the changes of the item at PATH and its descendants, newest
first, as far back as the cluster retains them. The item need not exist any
more. Each change has its revision, reasons, time and author, and the old and
new value of each part that differs: + is added, - is removed and ~ is changed.
Without PATH, it lists the changes of the whole tree.

With --json it prints one object per change. The object also has the item's
whole "old" and "new" value, unless the item is large.

A note on standard error says how to continue, or where the history ends.`,
		Example: `  node history users.anna
  node history users --limit 100 --before 8120
  node history --since 1h --author anna
  node history users --limit 0 --json`,
		Args:              flags.WithPath(cli.OptionalArgument("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	flags.register(cmd, "changes", "`revision`")
	cmd.RunE = flags.WithClient(func(nodes *client.Client, _ []string) error {
		options, err := flags.options(cmd)
		if err != nil {
			return err
		}
		before, end := flags.before, "no earlier changes"
		if flags.since.text != "" || flags.author != "" {
			end += " match"
		}
		for left := cmp.Or(flags.limit, math.MaxInt); left > 0; {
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
				fmt.Fprintf(cmd.ErrOrStderr(), "%s; the oldest retained revision is %d\n", end, page.Oldest)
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

func newRevertCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "revert PATH",
		Short: "Put an item back as it was at an earlier revision or time",
		Long: `revert makes the item at PATH and its descendants what they were at --rev or
--at, in one new write of any size. To undo the change with revision N, revert
to N-1. Leased and ephemeral items are not removed, and locks never come back.
If one later write both changed an item and gave it a TTL, the item becomes
permanent again.

If data that had a TTL, an owner or on-leave operations has been removed since,
revert exits with status 8 until --temporary says to skip such items, or to
keep them as permanent ones without those rules.

Recipes below PATH, such as queues and schedules, are left alone and listed.
Revert a recipe's own path to take it back. IDs never go backwards.

On a terminal, revert shows the differences and asks first, unless --yes is
given. It exits with status 5 if the item changes in the meantime, with status
3 if it exists at neither revision, with status 8 if a leased or ephemeral item
is in the way of past data, and with status 11 if the revision is no longer in
the history, or precedes the recovery or restore that began this cluster.`,
		Example: `  node revert users.anna --rev 17
  node revert users --at 10m --dry-run`,
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	registerRev(cmd, "revert to the item as it was at")
	dry := cmd.Flags().Bool("dry-run", false, "show the differences and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation on a terminal")
	var temporary api.TemporaryChoice
	registerTemporary(cmd, &temporary, "removed items that had a TTL, an owner or on-leave operations")
	flags.Command(cmd, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		options := revOption(cmd)
		if len(options) == 0 {
			return "", cli.Usagef(cmd, "--rev or --at is required; '%s history PATH' lists both", cmd.Root().Name())
		}
		revert := func(options ...client.Option) (api.Revert, error) {
			options = append(options, optionIf(temporary != "", client.WithTemporary(temporary))...)
			result, err := nodes.Revert(ctx, flags.Path, append(options, raw)...)
			if result.Missing {
				err = &cli.HintedError{Err: fmt.Errorf("%v exists neither now nor at revision %d", flags.Path, result.Target), Hint: "check the path", Code: cli.ExitNotFound}
			}
			return result, explainRevert(err, flags.JSON)
		}
		if *dry || !*yes && isInteractive(cmd) {
			plan, err := revert(append(options, client.DryRun())...)
			if err != nil {
				return "", err
			}
			text := differencesText(plan.Changes, plan.Summaries, plan.Omitted, plan.Revision, plan.Target) + exceptionsText(plan)
			if *dry || len(plan.Changes)+plan.Omitted+plan.Persisted == 0 {
				return fmt.Sprintf("%snothing was changed; the cluster is at revision %d", text, plan.Revision), nil
			}
			if err := askToProceed(cmd, fmt.Sprintf("%sRevert to revision %d?", text, plan.Target)); err != nil {
				return "", err
			}
			options = []client.Option{client.ExactRevision(plan.Target), client.IfUnmodified(plan.Revision)}
		}
		done, err := revert(options...)
		return fmt.Sprintf("%srevision %d, %s", exceptionsText(done), done.Revision, term.Count(len(done.Changes)+done.Omitted, "difference")), err
	})
	flags.DefaultToMaxTimeout(cmd)
	return cmd
}

// explainRevert replaces the hints for a failed condition, which the user of revert has not written. A node's
// error that is printed as JSON has no hint.
func explainRevert(err error, json bool) error {
	if p, ok := errors.AsType[*api.Problem](err); ok && !json && slices.Contains([]api.Code{api.CodeConflict, api.CodeExists, api.CodeNotFound}, p.Code) {
		return &cli.HintedError{Err: err, Hint: "the item has changed in the meantime: run revert again", Code: cli.ExitConflict}
	}
	if json || !errors.Is(err, client.ErrWrongKind) {
		return err
	}
	cause, _, undecided := strings.Cut(err.Error(), ": add temporary=skip") // the node names its URL parameter
	if undecided {
		return &cli.HintedError{Err: errors.New(cause), Hint: temporaryHint, Code: cli.ExitWrongKind}
	}
	return err
}

// exceptionsText says what a revert does with temporary items and recipes.
func exceptionsText(r api.Revert) (text string) {
	labels := []string{"not brought back", "permanent again", "still temporary"}
	for i, items := range []int{r.Skipped, r.Persisted, r.Leased} {
		if items > 0 {
			text += labels[i] + ": " + term.Count(items, "item") + "\n"
		}
	}
	for _, kept := range r.Kept {
		text += fmt.Sprintf("left alone: %s (%s): %s\n", term.Path(kept.Path), kept.Kind, kept.Reason)
	}
	if r.KeptOmitted > 0 {
		text += "left alone: " + term.Count(r.KeptOmitted, "more recipe") + "\n"
	}
	return text
}

// historyCheckTimeout bounds the delay that warnOfLostHistory adds to a command whose node does not respond.
const historyCheckTimeout = 2 * time.Second

// warnOfLostHistory warns, and returns true, if the history cannot keep a change that replaces the item at path
// with the given number of bytes. A merge is taken to overwrite no more than it writes. The function leaves all
// errors to the change itself.
func warnOfLostHistory(cmd *cobra.Command, flags *cli.ClientFlags, path tree.Path, written int, merge bool) bool {
	nodes, err := flags.Client(cmd)
	if err != nil {
		return false
	}
	defer nodes.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), historyCheckTimeout)
	defer cancel()
	page, _ := nodes.History(ctx, path, 1, 1)
	if merge {
		page.ItemBytes = min(page.ItemBytes, int64(written))
	}
	lost := page.MaxChangeBytes > 0 && page.ItemBytes+int64(written) > page.MaxChangeBytes
	if lost {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: this change takes up to %s of history, and the limit is %s: it cannot be reverted, and ends the history of the paths that it writes; take a backup first\n",
			term.ByteSize(page.ItemBytes+int64(written)), term.ByteSize(page.MaxChangeBytes))
	}
	return lost
}

func newCompactCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "compact REVISION",
		Short: "Discard the history before a revision",
		Long: `compact discards the history before REVISION on all members, including those
that are down. REVISION itself stays readable, and the current items do not
change. Watches and reactions that have not reached REVISION miss changes.

Nodes discard old history on their own. Use compact to remove deleted or
overwritten values sooner. Within two hours, they have left all files of the
running members. A member takes longer while another node is catching up from
its log. The values remain in backups.

On a terminal, the command asks first, unless --yes is given. It never asks if
standard input or standard error is redirected.`,
		Example: `  node compact 8120
  node compact 8120 --yes`,
		Args:              cli.Arguments("REVISION"),
		ValidArgsFunction: cobra.NoFileCompletions,
	}
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation on a terminal")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		revision, err := strconv.ParseUint(args[0], 10, 64)
		if err != nil {
			return "", cli.Usagef(cmd, "REVISION %.40q: want a non-negative integer", args[0])
		}
		if !*yes && isInteractive(cmd) {
			question := fmt.Sprintf("watches and reactions that have not reached revision %d would miss changes\nDiscard the history before that revision on all members?", revision)
			if err := askToProceed(cmd, question); err != nil {
				return "", err
			}
		}
		oldest, err := nodes.CompactHistory(ctx, revision, raw)
		return fmt.Sprintf("the oldest retained revision is %d", oldest), err
	})
}
