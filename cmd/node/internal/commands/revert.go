package commands

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

func newRevertCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "revert PATH",
		Short: "Put an item back as it was at an earlier revision or time",
		Long: `revert makes the item at PATH and its descendants what they were at --rev or
--at, in one new write of any size. To undo the change with revision N, revert
to N-1. Leased and ephemeral items, such as locks, are neither brought back
nor removed. An item that a later write gave a TTL becomes permanent again.

On a terminal, revert shows the differences and asks first, unless --yes is
given. It exits with status 5 if the item changes in the meantime, and with
status 3 if it exists at neither revision.`,
		Example: `  node revert users.anna --rev 17
  node revert users --at 10m --dry-run`,
		Args:              flags.WithPath(cli.Arguments("PATH")),
		ValidArgsFunction: flags.CompletePath,
	}
	registerRev(cmd, "revert to the item as it was at")
	dry := cmd.Flags().Bool("dry-run", false, "show the differences and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation on a terminal")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		options := revOption(cmd)
		if len(options) == 0 {
			return "", cli.Usagef(cmd, "--rev or --at is required; '%s history PATH' lists both", cmd.Root().Name())
		}
		revert := func(options ...client.Option) (api.Revert, error) {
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
			text := differencesText(plan.Changes, plan.Summaries, plan.Omitted, plan.Revision, plan.Target) + leasesText(plan)
			if *dry || len(plan.Changes)+plan.Omitted+plan.Persisted == 0 {
				return fmt.Sprintf("%snothing was changed; the cluster is at revision %d", text, plan.Revision), nil
			}
			if err := askToProceed(cmd, fmt.Sprintf("%sRevert to revision %d?", text, plan.Target)); err != nil {
				return "", err
			}
			options = []client.Option{client.ExactRevision(plan.Target), client.IfUnmodified(plan.Revision)}
		}
		done, err := revert(options...)
		return fmt.Sprintf("%srevision %d, %s", leasesText(done), done.Revision, term.Count(len(done.Changes)+done.Omitted, "difference")), err
	})
}

// explainRevert replaces the hints for a failed condition, which the user of revert has not written. A node's
// error that is printed as JSON has no hint.
func explainRevert(err error, json bool) error {
	if p, ok := errors.AsType[*api.Problem](err); ok && !json && slices.Contains([]api.Code{api.CodeConflict, api.CodeExists, api.CodeNotFound}, p.Code) {
		return &cli.HintedError{Err: err, Hint: "the item has changed in the meantime: run revert again", Code: cli.ExitConflict}
	}
	return err
}

// leasesText says what a revert does with temporary items.
func leasesText(r api.Revert) (text string) {
	labels := []string{"not brought back", "permanent again", "still temporary"}
	for i, items := range []int{r.Skipped, r.Persisted, r.Leased} {
		if items > 0 {
			text += labels[i] + ": " + term.Count(items, "leased or ephemeral item") + "\n"
		}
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
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: this change takes up to %s of history, and the limit is %s: it cannot be reverted, and ends the history of all paths; take a backup first\n",
			term.ByteSize(page.ItemBytes+int64(written)), term.ByteSize(page.MaxChangeBytes))
	}
	return lost
}
