package commands

import (
	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/internal/serve/nodeflags"
)

// temporaryHint is the way out for a command that has met data whose TTL it cannot carry over.
const temporaryHint = "add --temporary skip to leave such items out, or --temporary keep to make them permanent"

// registerTemporary adds the flag that decides about the given kind of items.
func registerTemporary(cmd *cobra.Command, choice *api.TemporaryChoice, items string) {
	cmd.Flags().Var(nodeflags.Choice(choice, "choice", api.SkipTemporary, api.KeepTemporary), "temporary", "skip "+items+", or keep them as permanent items (default: fail if there are any)")
	cli.CompleteFlag(cmd, "temporary", cobra.FixedCompletions([]string{string(api.SkipTemporary), string(api.KeepTemporary)}, cobra.ShellCompDirectiveNoFileComp))
}
