package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

// intervene makes cmd call do for the recipe whose path is its first argument, and returns it. listing is the
// command that shows what do acts on.
func intervene(cmd *cobra.Command, flags *cli.ClientFlags, listing string, do cli.Action) *cobra.Command {
	cmd.Args, cmd.ValidArgsFunction = flags.WithPath(cmd.Args), flags.CompletePath
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		text, err := do(ctx, nodes, args, raw)
		return text, explainRecipe(err, listing, flags.JSON)
	})
}

// explainRecipe replaces the hints that are meant for plain items. A node's response stays unchanged if it is to
// be printed as JSON.
func explainRecipe(err error, listing string, asJSON bool) error {
	switch {
	case asJSON:
	case errors.Is(err, client.ErrNotFound):
		return &cli.HintedError{Err: err, Hint: "check with 'node " + listing + "'", Code: cli.ExitNotFound}
	case errors.Is(err, client.ErrWrongKind):
		return &cli.HintedError{Err: err, Hint: "list the paths and their kinds with 'node recipes'", Code: cli.ExitWrongKind}
	}
	return err
}

// pathAction is a method of the client that takes nothing but a recipe's path.
type pathAction func(*client.Client, context.Context, tree.Path, ...client.Option) (api.Intervention, error)

// addPathAction adds a subcommand that calls act, and then prints the path in the format done.
func addPathAction(parent, cmd *cobra.Command, act pathAction, done string) {
	var flags cli.ClientFlags
	cmd.Args = cli.Arguments("PATH")
	parent.AddCommand(intervene(cmd, &flags, parent.Name(), func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (string, error) {
		_, err := act(nodes, ctx, flags.Path, raw)
		return fmt.Sprintf(done, term.Path(flags.Path.String())), err
	}))
}

// requireConsent adds --yes to a command that cannot be undone. Without the flag, the command runs only on a
// terminal, where it must ask.
func requireConsent(cmd *cobra.Command) (yes *bool) {
	yes = cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation; required without a terminal")
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if !*yes && !isInteractive(cmd) {
			return cli.Usagef(cmd, "%s cannot be undone: confirm it with --yes", cmd.Name())
		}
		return nil
	}
	return yes
}
