package commands

import (
	"context"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
)

func newOutcomeCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "outcome ID",
		Short: "Find out whether a write of unknown outcome was applied",
		Long: `outcome resolves a write that exited with status 7. ID is the write ID from
that error. Any node can resolve it, even if the node that received the write
is down.

The result is final. Status 0 means that the write was applied. Status 9
means that it was not applied and never will be. A rejected write gives the
status of its rejection. Status 7 means that the cluster no longer has a
record of the write.`,
		Example: "  node outcome 2048-17",
		Args:    cli.Arguments("ID"),
	}
	flags.Register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := cluster.ParseWriteID(args[0])
		if err != nil {
			return cli.Usagef(cmd, "ID: %w", err)
		}
		return flags.Call(cmd, func(ctx context.Context, nodes *client.Client, raw client.Option) (string, error) {
			return transactionText(nodes.Outcome(ctx, id.String(), raw))
		})
	}
	return cmd
}
