package commands

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
)

type watchFlags struct {
	cli.ClientFlags
	shape                        string
	count, since                 uint64
	plain, every, changes, local bool
}

func newWatchCommand() *cobra.Command {
	var flags watchFlags
	cmd := &cobra.Command{
		Use:   "watch [PATH]",
		Short: "Watch a path or a query and print each new result",
		Long: `watch prints the value at PATH, or the result of --query, and prints it again
whenever it changes. If changes arrive faster than they can be printed, only
the latest result is printed. Items removed automatically, for example by
lease expiry, are listed with the reason. If a node fails or is partitioned
from the quorum, watch resumes at the next address. It exits with status 6 if
no node is reachable at the start, or none has been reachable and had a leader
for --timeout, and with status 0 when interrupted.

--every prints every change, even across a switch to another node. --since
resumes after a revision printed earlier. If the node no longer retains that
revision, the output says that changes may have been missed. --changes adds
the changed items, and --json also adds the reasons.

On a terminal, the result is a tree that is redrawn in place: + marks new
lines, - marks removed lines, and ! marks automatic removals. Lines that do
not fit are counted. Otherwise, or with --plain, --json, --every, --since or
--changes, each result is one line. NO_COLOR disables colors.`,
		Example: `  node watch users
  node watch --query 'items[] $key' --json
  node watch --query 'jobs[state = "waiting" order created limit 5]'
  node watch deploy.state --count 2
  node watch users --plain
  node watch orders --every --changes --since 1207`,
		Args:              cobra.ArbitraryArgs,
		ValidArgsFunction: flags.CompletePath,
	}
	flags.register(cmd)
	cmd.RunE = flags.WithClient(func(nodes *client.Client, args []string) error {
		watch, err := flags.watcher(cmd, nodes, args)
		if err != nil {
			return err
		}
		if screen, ok := term.NewScreen(cmd.OutOrStdout()); ok && !flags.lines(cmd) {
			shown := &live{screen: screen, view: liveView{subject: cmp.Or(flags.shape, strings.Join(args, ""))}, count: flags.count}
			return shown.follow(cmd.Context(), watch)
		}
		return flags.follow(cmd, watch)
	})
	return cmd
}

func (w *watchFlags) register(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringVar(&w.shape, "query", "", "watch this `query` instead of a path; see the query command for the syntax")
	flags.Uint64Var(&w.count, "count", 0, "exit after this many results (0: never)")
	flags.BoolVar(&w.plain, "plain", false, "print one line per result, even on a terminal")
	flags.BoolVar(&w.every, "every", false, "print every change instead of only the latest result")
	flags.Uint64Var(&w.since, sinceFlag, 0, "print only changes after this `revision`")
	flags.BoolVar(&w.changes, "changes", false, "also print the changed items with their old and new values")
	flags.BoolVar(&w.local, "local", false, "keep watching a node that has no leader, although its state may be stale")
	w.ClientFlags.Register(cmd)
}

// sinceFlag names the flag with the revision to resume after. Zero is a valid value.
const sinceFlag = "since"

// lines reports whether to print one line per result even on a terminal. The in-place view shows
// only the latest result and its diff, and nothing until there is a result.
func (w *watchFlags) lines(cmd *cobra.Command) bool {
	return w.plain || w.JSON || w.every || w.changes || cmd.Flags().Changed(sinceFlag)
}

// watcher starts a watch with additional options.
type watcher func(context.Context, ...client.Option) iter.Seq2[api.Event, error]

// watcher returns the watch of the path or the query, exactly one of which must be given. Its error
// is a usage error.
func (w *watchFlags) watcher(cmd *cobra.Command, nodes *client.Client, args []string) (watcher, error) {
	byShape := cmd.Flags().Changed("query")
	if byShape == (len(args) == 1) || len(args) > 1 {
		return nil, cli.Usagef(cmd, "watch needs either one PATH or --query")
	}
	query, err := parseQuery(w.shape)
	if byShape && err != nil {
		return nil, cli.Usagef(cmd, "--query: %w", err)
	}
	path, err := cli.ParsePath(strings.Join(args, ""))
	if err != nil {
		return nil, cli.Usagef(cmd, "PATH: %w", err)
	}
	return func(ctx context.Context, options ...client.Option) iter.Seq2[api.Event, error] {
		options = slices.Concat(options, optionIf(w.every, client.EveryChange()), optionIf(w.local, client.AllowStale()),
			optionIf(w.changes, client.WithChanges()), optionIf(cmd.Flags().Changed(sinceFlag), client.Since(w.since)))
		if byShape {
			return nodes.WatchQuery(ctx, query, options...)
		}
		return nodes.Watch(ctx, path, options...)
	}, nil
}

// follow prints results until the watch ends. An interrupt is the normal way to stop, not an error.
func (w *watchFlags) follow(cmd *cobra.Command, watch watcher) error {
	var printed uint64
	for event, err := range watch(cmd.Context()) {
		if err == nil && w.JSON { // one line per result, so that a program can read line by line
			err = json.NewEncoder(cmd.OutOrStdout()).Encode(event)
		} else if err == nil {
			_, err = fmt.Fprintln(cmd.OutOrStdout(), eventText(event))
		}
		if errors.Is(err, context.Canceled) {
			return nil
		}
		if err != nil {
			return err
		}
		if printed++; printed == w.count {
			return nil
		}
	}
	return nil
}

// resetText returns the note for an event with Reset set.
func resetText(event api.Event) string {
	if event.RolledBack {
		return "the cluster's history was rolled back; changes may have been missed"
	}
	return "changes may have been missed"
}

// eventText formats a result for display, with notes in parentheses.
func eventText(event api.Event) string {
	text := fmt.Sprintf("revision %d: %s", event.Revision, event.Result)
	if !event.Exists {
		text = fmt.Sprintf("revision %d: (nothing)", event.Revision)
	}
	if event.Reset {
		text += " (" + resetText(event) + ")"
	}
	for _, gone := range event.Expired {
		text += " (" + expiryText(gone) + ")"
	}
	for _, part := range event.Changes {
		text += fmt.Sprintf(" (%s: %s -> %s)", term.Path(part.Path), cmp.Or(string(part.Old), "(nothing)"), cmp.Or(string(part.New), "(nothing)"))
	}
	return term.EscapeUnprintable(text)
}

var expiryReasons = map[string]string{
	"lease":   "lease expired",
	"session": "session ended",
	"keeper":  "owner was removed",
}

// expiryText returns the path and the reason. An unknown reason is printed as received.
func expiryText(e api.Expiry) string {
	return term.Path(e.Path) + ": " + cmp.Or(expiryReasons[e.Reason], e.Reason)
}
