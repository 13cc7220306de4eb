package commands

import (
	"context"
	"fmt"
	"strconv"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
)

func newCompactCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "compact REVISION",
		Short: "Discard the history before a revision",
		Long: `compact discards the history before REVISION on all members, including those
that are down. REVISION itself stays readable, and the current items do not
change. Watches and reactions that have not reached REVISION miss changes.

Nodes discard old history on their own. Use compact to remove deleted or
overwritten values sooner. They remain in the Raft log and in snapshots until
those are replaced, and in backups.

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
