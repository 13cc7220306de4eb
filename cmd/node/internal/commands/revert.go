package commands

import (
	"context"
	"fmt"
	"time"

	"github.com/spf13/cobra"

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
nor removed.

On a terminal, revert shows the differences and asks first, unless --yes is
given. It exits with status 4 if the item changes in the meantime.`,
		Example: `  node revert users.anna --rev 17
  node revert users --at 10m --dry-run`,
		Args:              cli.Arguments("PATH"),
		ValidArgsFunction: flags.CompletePath,
	}
	registerRev(cmd, "revert to the item as it was at")
	dry := cmd.Flags().Bool("dry-run", false, "show the differences and change nothing")
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation on a terminal")
	flags.Register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		path, err := cli.ItemPath(cmd, args[0])
		if err != nil {
			return err
		}
		options := revOption(cmd)
		if len(options) == 0 {
			return cli.Usagef(cmd, "--rev or --at is required; 'node history PATH' lists both")
		}
		return flags.Call(cmd, func(ctx context.Context, nodes *client.Client, raw client.Option) (string, error) {
			if *dry || !*yes && isInteractive(cmd) {
				plan, err := nodes.Revert(ctx, path, append(options, raw, client.DryRun())...)
				if err != nil {
					return "", err
				}
				text := differencesText(plan.Changes, plan.Omitted, plan.Revision, plan.Target) + skippedText(plan.Skipped)
				if *dry || len(plan.Changes)+plan.Omitted == 0 {
					return fmt.Sprintf("%snothing was changed; the cluster is at revision %d", text, plan.Revision), nil
				}
				if err := askToProceed(cmd, fmt.Sprintf("%sRevert to revision %d?", text, plan.Target)); err != nil {
					return "", err
				}
				options = []client.Option{client.ExactRevision(plan.Target), client.IfUnmodified(plan.Revision)}
			}
			done, err := nodes.Revert(ctx, path, append(options, raw)...)
			return fmt.Sprintf("%srevision %d, %s", skippedText(done.Skipped), done.Revision, term.Count(len(done.Changes)+done.Omitted, "difference")), err
		})
	}
	return cmd
}

func skippedText(items int) string {
	if items == 0 {
		return ""
	}
	return "not brought back: " + term.Count(items, "leased or ephemeral item") + "\n"
}

// historyCheckTimeout bounds the delay that warnOfLostHistory adds to a command whose node does not respond.
const historyCheckTimeout = 2 * time.Second

// warnOfLostHistory warns, and returns true, if the history cannot keep a change that replaces the item at path
// with the given number of bytes. It leaves all errors to the change itself.
func warnOfLostHistory(cmd *cobra.Command, flags *cli.ClientFlags, path tree.Path, written int) bool {
	nodes, err := flags.Client(cmd)
	if err != nil {
		return false
	}
	defer nodes.Close()
	ctx, cancel := context.WithTimeout(cmd.Context(), historyCheckTimeout)
	defer cancel()
	page, _ := nodes.History(ctx, path, 1, 1)
	lost := page.MaxChangeBytes > 0 && page.ItemBytes+int64(written) > page.MaxChangeBytes
	if lost {
		fmt.Fprintf(cmd.ErrOrStderr(), "warning: this change takes up to %s of history, and the limit is %s: it cannot be reverted, and ends the history of all paths; take a backup first\n",
			term.ByteSize(page.ItemBytes+int64(written)), term.ByteSize(page.MaxChangeBytes))
	}
	return lost
}
