package commands

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

const lockHeading = "KIND\tHOLDING\tWAITING\tSINCE\tHOLDER"

func newLocksCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "locks [PATH]",
		Short: "Show who holds and awaits locks, elections and semaphores",
		Long: `locks lists the locks, elections and semaphores at or below PATH, each with
its first holder. An election has the kind lock, and its leader is the holder.
A free lock stores nothing, and is not listed.

If PATH is itself a lock, a second table has its holders and then its waiters
in order, with their fencing tokens and the time left on their leases. OWNER and
SINCE come from the history, and are "-" if it does not reach back far enough.`,
		Example: `  node locks
  node locks locks.report
  node locks break locks.report --yes`,
	}
	cmd.AddCommand(newBreakCommand())
	view := &recipeView{plural: "locks", kinds: []string{recipe.KindLock, recipe.KindSemaphore}, heading: lockHeading, row: lockRow, detail: lockDetail}
	return view.command(cmd)
}

func lockRow(r api.Recipe) string {
	l := r.Lock
	if l == nil {
		return stateRow(lockHeading, r)
	}
	holding, first := fmt.Sprint(l.Holding), api.LockEntry{}
	if l.Limit > 0 {
		holding += fmt.Sprintf(" of %d", l.Limit)
	}
	if len(l.Entries) > 0 && l.Entries[0].Holds {
		first = l.Entries[0]
	}
	holder := cmp.Or(first.Owner, first.Key)
	if value := entryValue(first); value != "" {
		holder += " " + value
	}
	return fmt.Sprintf("%s\t%s\t%d\t%s\t%s", textCell(r.Kind), holding, l.Waiting, timeCell(first.Since), textCell(holder))
}

// entryValue returns the JSON of a value that describes its entry. A boolean only encodes the mode of a lock.
func entryValue(e api.LockEntry) string {
	if text := string(e.Value); text != "true" && text != "false" && text != "null" {
		return text
	}
	return ""
}

func lockDetail(_ context.Context, _ *client.Client, _ tree.Path, r api.Recipe) (string, error) {
	if r.Lock == nil {
		return "", nil
	}
	text := lockEntryTable(r.Lock.Entries)
	if more := r.Lock.Holding + r.Lock.Waiting - len(r.Lock.Entries); more > 0 {
		text += fmt.Sprintf("\n… and %d more", more)
	}
	return text, nil
}

func lockEntryTable(entries []api.LockEntry) string {
	var rows []string
	for _, e := range entries {
		state, ttl := "waits", "-"
		if e.Holds {
			state = "holds"
		}
		if e.Shared {
			state += " (read)"
		}
		if e.TTL > 0 {
			ttl = secondsCell(e.TTL)
		}
		rows = append(rows, fmt.Sprintf("%s\t%d\t%s\t%s\t%s\t%s", state, e.Token, textCell(e.Owner), timeCell(e.Since), ttl, textCell(entryValue(e))))
	}
	return term.Table("STATE\tTOKEN\tOWNER\tSINCE\tTTL\tVALUE", rows)
}

func newBreakCommand() *cobra.Command {
	var flags cli.ClientFlags
	cmd := &cobra.Command{
		Use:   "break PATH",
		Short: "Take a lock, an election or a semaphore from its holders",
		Long: `break removes the holders of the lock at PATH, and the next waiter gets it at
once. A former holder's context ends, and its fenced writes fail. Work that it
does elsewhere without a fencing token can overlap with the next holder's.

With --token, break removes only that holder, so it is safe to repeat. It
exits with status 3 if there is no such holder.

Without --yes, break shows the holders, asks for confirmation, and removes only
those that it has shown.`,
		Example: `  node locks break locks.report --yes
  node locks break exports.permits --token 1042 --yes`,
		Args: cli.Arguments("PATH"),
	}
	token := cmd.Flags().Uint64("token", 0, "remove only the holder with this fencing `token`")
	yes := requireConsent(cmd)
	return intervene(cmd, &flags, "locks", func(ctx context.Context, nodes *client.Client, _ []string, raw client.Option) (_ string, err error) {
		if cmd.Flags().Changed("token") && *token == 0 {
			return "", cli.Usagef(cmd, "--token 0: want a holder's fencing token")
		}
		tokens, removed := []uint64{*token}, 0
		if !*yes {
			if tokens, err = confirmHolders(cmd, nodes, flags.Path, *token); err != nil {
				return "", err
			}
		}
		for _, token := range tokens {
			result, err := nodes.BreakLock(ctx, flags.Path, token, raw)
			if err != nil && removed > 0 {
				return "", fmt.Errorf("after removing %s: %w", term.Count(removed, "holder"), err)
			} else if err != nil {
				return "", err
			}
			removed += result.Affected
		}
		return fmt.Sprintf("removed %s of %s", term.Count(removed, "holder"), term.Path(flags.Path.String())), nil
	})
}

// confirmHolders asks whether to remove the holder with the given token, or all for 0. It returns the tokens that
// it has shown, because the lock may pass to another holder before the reply.
func confirmHolders(cmd *cobra.Command, nodes *client.Client, path tree.Path, token uint64) (tokens []uint64, err error) {
	r, err := nodes.Recipe(cmd.Context(), path, api.MaxListed, client.Linearizable())
	if err != nil {
		return nil, err
	} else if r.Lock == nil {
		return nil, fmt.Errorf("%w: the path has the kind %s", client.ErrWrongKind, textCell(r.Kind))
	}
	holders := slices.DeleteFunc(r.Lock.Entries, func(e api.LockEntry) bool { return !e.Holds || token != 0 && e.Token != token })
	if len(holders) == 0 {
		return nil, fmt.Errorf("%w: the lock has no such holder", client.ErrNotFound)
	}
	for _, e := range holders {
		tokens = append(tokens, e.Token)
	}
	return tokens, askToProceed(cmd, fmt.Sprintf("%s\nRemove %s?", lockEntryTable(holders), term.Count(len(holders), "holder")))
}
