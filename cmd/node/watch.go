package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"

	"example.com/gstate/tree"
)

// watchFlags holds the flags of the watch command.
type watchFlags struct {
	clientFlags
	// shape is the query to watch, if the flag was given.
	shape string
	// count is the number of results after which to exit. Zero means no limit.
	count uint64
	// plain prints one line per result, even on a terminal.
	plain bool
	// every requests every change, and changes requests the changed items.
	every, changes bool
	// since is the revision to resume after, if the flag was given.
	since uint64
	// local keeps watching a node that has no leader.
	local bool
}

// progressTime is the interval of progress events for --every. They keep the resume revision
// recent, so that another node still retains it after a failover.
const progressTime = 10 * time.Second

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
no node is reachable or none has had a leader for --timeout, and with status 0
when interrupted.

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
		ValidArgsFunction: flags.completePath,
	}
	flags.register(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		query, err := flags.query(cmd, args)
		if err != nil {
			return err
		}
		nodes, err := flags.client(cmd)
		if err != nil {
			return err
		}
		defer nodes.close()
		if len(nodes.bases) > 1 {
			query.Set("progress", failoverProgress.String())
		}
		if !flags.local {
			nodes = nodes.preferQuorum(cmd.Context())
		}
		if screen, ok := screenOn(cmd.OutOrStdout()); ok && !flags.lines(cmd) {
			nodes.streaming = new(atomic.Pointer[string])
			shown := &live{nodes: nodes, screen: screen, view: liveView{subject: cmp.Or(flags.shape, strings.Join(args, ""))}, count: flags.count}
			return shown.follow(cmd.Context(), query)
		}
		return flags.follow(cmd, nodes, query)
	}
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
	w.clientFlags.register(cmd)
}

// sinceFlag names the flag with the revision to resume after. Zero is a valid value.
const sinceFlag = "since"

// lines reports whether to print one line per result even on a terminal. The in-place view shows
// only the latest result and its diff, and nothing until there is a result.
func (w *watchFlags) lines(cmd *cobra.Command) bool {
	return w.plain || w.json || w.every || w.changes || cmd.Flags().Changed(sinceFlag)
}

// query returns the URL parameters of the watch. Its error is a usage error.
func (w *watchFlags) query(cmd *cobra.Command, args []string) (url.Values, error) {
	query, err := w.subject(cmd, args)
	if err != nil {
		return nil, err
	}
	if w.every {
		query.Set("every", "true")
		query.Set("progress", progressTime.String())
	}
	if !w.local {
		query.Set(requireLeader, "true")
	}
	if w.changes {
		query.Set("changes", "true")
	}
	if cmd.Flags().Changed(sinceFlag) {
		query.Set("since", strconv.FormatUint(w.since, 10))
	}
	return query, nil
}

// subject returns the parameter for the watched path or query, exactly one of which must be given.
// Its error is a usage error.
func (w *watchFlags) subject(cmd *cobra.Command, args []string) (url.Values, error) {
	byShape := cmd.Flags().Changed("query")
	if byShape == (len(args) == 1) || len(args) > 1 {
		return nil, usagef(cmd, "watch needs either one PATH or --query")
	}
	if byShape {
		query, err := parseQuery(w.shape)
		if err != nil {
			return nil, usagef(cmd, "--query: %w", err)
		}
		return url.Values{"query": {query.String()}}, nil
	}
	if _, err := tree.ParsePath(args[0]); err != nil {
		return nil, usagef(cmd, "PATH: %w", err)
	}
	return url.Values{"path": {args[0]}}, nil
}

// follow prints results until the watch ends. An interrupt is the normal way to stop, not an error.
func (w *watchFlags) follow(cmd *cobra.Command, nodes *client, query url.Values) error {
	var printed uint64
	for event, err := range nodes.watch(cmd.Context(), query) {
		if err == nil {
			err = w.print(cmd, event)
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

// print writes one result on one line, so that a program can read line by line.
func (w *watchFlags) print(cmd *cobra.Command, event apiResponse) error {
	if !w.json {
		return w.printResponse(cmd, nil, eventText(event))
	}
	line, err := json.Marshal(watchLine{
		event.Revision, event.found(), event.Result, event.Synced, event.Reset, event.Reasons, event.Expelled, event.Changes,
	})
	if err != nil {
		return fmt.Errorf("cannot encode the result: %w", err)
	}
	return w.printResponse(cmd, line, "")
}

// missedText is printed for an event with Reset set.
const missedText = "changes may have been missed"

// eventText formats a result for display, with notes in parentheses.
func eventText(event apiResponse) string {
	text := fmt.Sprintf("revision %d: %s", event.Revision, event.Result)
	if !event.found() {
		text = fmt.Sprintf("revision %d: (nothing)", event.Revision)
	}
	if event.Reset {
		text += " (" + missedText + ")"
	}
	for _, gone := range event.Expelled {
		text += fmt.Sprintf(" (%v)", gone)
	}
	for _, part := range event.Changes {
		text += fmt.Sprintf(" (%v)", part)
	}
	return escapeUnprintable(text)
}

// watchLine is a result as --json prints it.
type watchLine struct {
	Revision uint64 `json:"revision"`
	// Exists distinguishes a missing result from a stored null. Result is null for both.
	Exists bool            `json:"exists"`
	Result json.RawMessage `json:"result"`
	// Synced marks the end of the replay of earlier changes. Reset reports that changes may have
	// been missed.
	Synced bool `json:"synced,omitempty"`
	Reset  bool `json:"reset,omitempty"`
	// Reasons lists the causes of the change.
	Reasons []string `json:"reasons,omitempty"`
	// Expelled lists the items deleted automatically since the previous line.
	Expelled []expiredItem `json:"expelled,omitempty"`
	// Changes lists the differences from the previous line's result.
	Changes []change `json:"changes,omitempty"`
}
