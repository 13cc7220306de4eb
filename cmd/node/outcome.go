package main

import (
	"encoding/json"
	"net/http"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster"
)

func newOutcomeCommand() *cobra.Command {
	var flags clientFlags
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
		Args:    arguments("ID"),
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		id, err := cluster.ParseWriteID(args[0])
		if err != nil {
			return usagef(cmd, "ID: %w", err)
		}
		body, err := json.Marshal(map[string]string{"write": id.String()})
		if err != nil {
			return err
		}
		// The request is idempotent, so it may be retried on the next address.
		return flags.transact(cmd, request{method: http.MethodPost, path: "/v1/outcome", body: body})
	}
	return cmd
}
