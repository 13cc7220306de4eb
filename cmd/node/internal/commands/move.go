package commands

import (
	"context"
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/tree"
)

func newMoveCommand() *cobra.Command {
	return relocationCommand(true, &cobra.Command{
		Use:   "move FROM TO",
		Short: "Move or rename an item",
		Long: `move stores the item at FROM, with its descendants, at TO, and removes FROM in
the same write. It exits with status 8 if a link leads to FROM or into it, or
if there is a quota at or below FROM. To move the target of a link, copy it,
change the link, and remove the original. move examines every link in the
state, so its time grows with their number.

The parents behave as with insert and remove. An item that leaves a parent no
longer expires with that parent or counts toward its quota.`,
		Example: `  node move drafts.d1 posts.hello
  node mv config.database config.db`,
	})
}

func newCopyCommand() *cobra.Command {
	return relocationCommand(false, &cobra.Command{
		Use:   "copy FROM TO",
		Short: "Copy an item to a new path",
		Long: `copy stores the item at FROM, with its descendants, at TO, in one write. Links
in the copy keep their targets, and quotas are not copied.`,
		Example: `  node copy config.staging config.production`,
	})
}

const relocationHelp = `

TO is the item's whole new path, not its parent. Nothing is changed if

  TO is inside FROM, or one write cannot hold the item   status 2
  FROM does not exist                                    status 3
  TO exists                                              status 4
  FROM changes meanwhile                                 status 5
  the write would exceed a quota                         status 6
  either path contains a recipe, or is among a recipe's  status 8
  own items or dead letters
  an item at or below FROM is ephemeral, or has more     status 8
  than its value: a TTL, an owner, dependents, on-leave
  operations, delete-when-empty, or gaps in an array
  TO is below a leaf other than null                     status 8

Values keep their exact types. The items at TO are new, so their history starts
there. Paths in strings, in policies and in the on-leave operations of other
items are not rewritten.

A move also exits with status 5 if an item at FROM gets a lifetime meanwhile. A
copy may then succeed, as if it had come first. Recipes, quotas and links are
checked just before the write, so one that is added while the command runs may
not be noticed.

`

// relocationHints replaces, by exit status, the hints that suit only a write to one path.
var relocationHints = map[int]string{
	cli.ExitExists:    "TO is the item's whole new path: choose another one, or remove that item first",
	cli.ExitConflict:  "the source changed meanwhile, so nothing was written: try again",
	cli.ExitWrongKind: "nothing was changed; to copy only the value: 'node get FROM | node insert TO -'",
}

// relocationCommand completes cmd as the command that moves an item, or that copies it.
func relocationCommand(move bool, cmd *cobra.Command) *cobra.Command {
	var flags cli.ClientFlags
	cmd.Long += relocationHelp + writeHelp
	cmd.Args = cli.Arguments("FROM", "TO")
	cmd.ValidArgsFunction = func(cmd *cobra.Command, args []string, typed string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return flags.CompletePath(cmd, args[min(len(args), 1):], typed) // both arguments are paths
	}
	cmd.PostRun = func(cmd *cobra.Command, args []string) { cli.NoteSlashes(cmd, args[1:]) }
	yes := cmd.Flags().BoolP("yes", "y", false, "do not ask for confirmation on a terminal")
	return flags.Command(cmd, func(ctx context.Context, nodes *client.Client, args []string, raw client.Option) (string, error) {
		from, err := cli.ParsePath(args[0])
		if err != nil {
			return "", cli.Usagef(cmd, "FROM: %w", err)
		}
		to, err := cli.ParsePath(args[1])
		if err != nil {
			return "", cli.Usagef(cmd, "TO: %w", err)
		}
		send, replaced := nodes.Copy, to
		if move {
			send, replaced = nodes.Move, from
		}
		if warnOfLostHistory(cmd, &flags, replaced, historyBytes(ctx, nodes, from), false) && !*yes && isInteractive(cmd) {
			nodes.Close() // the connection could go stale during the question
			if err := askToProceed(cmd, fmt.Sprintf("Proceed with %s %v?", cmd.Name(), from)); err != nil {
				return "", err
			}
		}
		revision, err := send(ctx, from, to, raw)
		if err != nil && !flags.JSON {
			if code := cli.OutcomeOf(err).Code; relocationHints[code] != "" {
				err = &cli.HintedError{Err: err, Hint: relocationHints[code], Code: code}
			} else if errors.Is(err, client.ErrTooLarge) {
				err = &cli.HintedError{Err: err, Hint: "nothing was changed; if the item is large, " + cmd.Name() + " its children one at a time", Code: code}
			}
		}
		return revisionText(revision, err)
	})
}

// historyBytes returns about how much history a write of the item at path takes, or 0 if no node says so in time.
func historyBytes(ctx context.Context, nodes *client.Client, path tree.Path) int {
	ctx, cancel := context.WithTimeout(ctx, historyCheckTimeout)
	defer cancel()
	page, _ := nodes.History(ctx, path, 1, 1)
	return int(page.ItemBytes)
}
