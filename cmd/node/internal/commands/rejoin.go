package commands

import (
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cmd/node/internal/cli"
)

func newRejoinCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "rejoin DIR",
		Short: "Allow a node to restart after its state diverged",
		Long: `rejoin allows the node with data directory DIR to start again after it
stopped because its state diverged from the majority's. The node must not be
running.

At its next start, the node receives the leader's state as soon as a quorum
of voters, not counting itself, is reachable. If another process is running
under the same ID, 'node run' exits and prints that process's address.

The diverged state is kept in DIR/diverged.former. Examine it with
'node inspect' and copy it for a bug report: the running node deletes it,
typically after half an hour, because it can contain removed values.`,
		Example:           "  node rejoin ./c",
		Args:              cli.Arguments("DIR"),
		ValidArgsFunction: cli.CompleteDirectory,
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := cluster.Rejoin(args[0]); err != nil {
				return err
			}
			_, err := fmt.Fprintln(cmd.OutOrStdout(), "the node can now be restarted")
			return err
		},
	}
}
