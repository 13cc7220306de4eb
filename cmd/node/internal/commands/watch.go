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
	"sync"
	"sync/atomic"
	"time"

	"github.com/aymanbagabas/go-udiff/lcs"
	"github.com/spf13/cobra"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/cli"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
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

// missedText is printed for an event with Reset set.
const missedText = "changes may have been missed"

// eventText formats a result for display, with notes in parentheses.
func eventText(event api.Event) string {
	text := fmt.Sprintf("revision %d: %s", event.Revision, event.Result)
	if !event.Exists {
		text = fmt.Sprintf("revision %d: (nothing)", event.Revision)
	}
	if event.Reset {
		text += " (" + missedText + ")"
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

// liveTick is the redraw interval while nothing changes. Redrawing updates the elapsed time and
// adapts to a resized terminal.
const liveTick = time.Second

// live displays watch results in place on a terminal. It is not safe for concurrent use.
type live struct {
	// node is the URL of the node whose stream is open, or "". The watch's goroutine sets it.
	node   atomic.Value
	screen *term.Screen
	view   liveView
	// count is the number of results after which to exit. Zero means no limit.
	count uint64
}

type watchItem struct {
	event api.Event
	err   error
}

// follow displays results until the watch ends, and leaves the last one on the terminal. An
// interrupt is the normal way to stop, not an error.
func (l *live) follow(ctx context.Context, watch watcher) error {
	var feeder sync.WaitGroup
	defer feeder.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	items := make(chan watchItem)
	feeder.Go(func() {
		defer close(items)
		for event, err := range watch(ctx, client.OnConnect(func(address string) { l.node.Store(address) })) {
			select {
			case items <- watchItem{event, err}:
			case <-ctx.Done():
				return
			}
		}
	})
	defer l.screen.End()
	if err := l.screen.Begin(); err != nil {
		return err
	}
	if err := l.show(items); !errors.Is(err, context.Canceled) {
		return err
	}
	return nil
}

// show redraws on each event and tick, until it has shown count results or the watch ends.
func (l *live) show(items <-chan watchItem) error {
	ticks := time.NewTicker(liveTick)
	defer ticks.Stop()
	for shown := uint64(0); ; {
		l.view.node, _ = l.node.Load().(string)
		if err := l.screen.Draw(&l.view, time.Now()); err != nil || (shown > 0 && shown == l.count) {
			return err
		}
		select {
		case <-ticks.C:
		case item, more := <-items:
			if !more || item.err != nil {
				return item.err
			}
			l.view.update(item.event, time.Now())
			shown++
		}
	}
}

// maxGoneRows limits the rows that list automatic deletions, so that they cannot hide the result.
const maxGoneRows = 3

// marks are the row prefixes, which distinguish the kinds without color.
var marks = [...]string{term.RowWarning: "! ", term.RowSame: "  ", term.RowNew: "+ ", term.RowRemoved: "- ", term.RowMore: "  "}

// liveView is the display state of a watch. The zero value has no result yet.
type liveView struct {
	// subject is the watched path or query, as the user typed it.
	subject string
	// node is the URL of the connected node, or empty while disconnected.
	node string
	// revision and since are the last result's revision and arrival time, or zero.
	revision uint64
	since    time.Time
	// lines is the last result, and body is its diff against the previous result.
	lines []string
	body  []term.Row
	// cause describes the cause of the last result, if known.
	cause string
	// gone lists the items deleted automatically since the previous result.
	gone []api.Expiry
}

func (v *liveView) update(event api.Event, at time.Time) {
	before := v.lines
	v.lines = outline(event)
	if v.since.IsZero() {
		before = v.lines
	}
	v.body = compareLines(before, v.lines)
	v.revision, v.since, v.cause, v.gone = event.Revision, at, causeText(event), event.Expired
}

func causeText(event api.Event) string {
	switch {
	case event.Reset:
		return " (" + missedText + ")"
	case len(event.Reasons) > 0:
		return " (" + strings.Join(event.Reasons, ", ") + ")"
	}
	return ""
}

// compareLines returns a line diff, with removed lines ahead of their replacements.
func compareLines(before, now []string) []term.Row {
	rows := make([]term.Row, 0, len(now))
	add := func(kind term.RowKind, lines []string) {
		for _, line := range lines {
			rows = append(rows, term.Row{Kind: kind, Text: line})
		}
	}
	at := 0
	for _, change := range lcs.DiffLines(before, now) {
		add(term.RowSame, now[at:change.ReplStart])
		add(term.RowRemoved, before[change.Start:change.End])
		add(term.RowNew, now[change.ReplStart:change.ReplEnd])
		at = change.ReplEnd
	}
	add(term.RowSame, now[at:])
	return rows
}

// Rows returns at least one row, prefixed and fitted to the given size.
func (v *liveView) Rows(width, height int, now time.Time) []term.Row {
	rows := append([]term.Row{{Kind: term.RowStatus, Text: v.status(now)}}, v.goneRows()...)
	rows = append(rows, cutBody(v.body, height-len(rows))...)
	rows = rows[:max(min(len(rows), height), 1)]
	for i, r := range rows {
		rows[i].Text = term.FitToWidth(marks[r.Kind]+r.Text, width)
	}
	return rows
}

func (v *liveView) status(now time.Time) string {
	subject, node := cmp.Or(v.subject, "the root"), cmp.Or(v.node, "no node")
	if v.since.IsZero() {
		return fmt.Sprintf("%s: waiting for the first result, from %s", subject, node)
	}
	unchanged := max(now.Sub(v.since), 0).Truncate(time.Second)
	return fmt.Sprintf("%s: revision %d%s, unchanged for %v, from %s", subject, v.revision, v.cause, unchanged, node)
}

func (v *liveView) goneRows() []term.Row {
	var rows []term.Row
	for i, gone := range v.gone {
		if i == maxGoneRows-1 && len(v.gone) > maxGoneRows {
			return append(rows, term.Row{Kind: term.RowWarning, Text: fmt.Sprintf("and %d more removed", len(v.gone)-i)})
		}
		rows = append(rows, term.Row{Kind: term.RowWarning, Text: expiryText(gone)})
	}
	return rows
}

// cutBody truncates body to height rows. If it does, the last row counts the omitted ones.
func cutBody(body []term.Row, height int) []term.Row {
	if len(body) <= height {
		return body
	}
	fit := max(height-1, 0)
	hidden, changed := body[fit:], 0
	for _, r := range hidden {
		if r.Kind != term.RowSame {
			changed++
		}
	}
	more := "… " + term.Count(len(hidden), "more line")
	if changed > 0 {
		more += fmt.Sprintf(", %d of them changed", changed)
	}
	return append(body[:fit:fit], term.Row{Kind: term.RowMore, Text: more})
}

// outline formats an event's result as an indented tree with one line per leaf. It omits commas and
// brackets, which would make the neighbors of a changed line differ too.
func outline(event api.Event) []string {
	if !event.Exists {
		return []string{"(nothing)"}
	}
	value, err := tree.ParseJSON(event.Result)
	if err != nil {
		// A query result need not be a valid item. It may contain the key "#", for example.
		return strings.Split(term.Indented(event.Result), "\n")
	}
	return outlineOf(value)
}

func outlineOf(value tree.Value) []string {
	var lines []string
	for key, child := range value.Members() {
		lines = append(lines, titled(term.Path(tree.Path{key}.String())+":", child)...)
	}
	for _, child := range value.Elements() {
		lines = append(lines, hangingIndent("- ", outlineOf(child))...)
	}
	if lines == nil {
		return []string{value.String()}
	}
	return lines
}

// titled puts title on the same line as a childless value, or above a value with children.
func titled(title string, value tree.Value) []string {
	lines := outlineOf(value)
	if value.Kind() < tree.Array || value.Len() == 0 {
		return []string{title + " " + lines[0]}
	}
	return append([]string{title}, hangingIndent("  ", lines)...)
}

// hangingIndent prefixes the first line with sign, and indents the others by its width.
func hangingIndent(sign string, lines []string) []string {
	space := strings.Repeat(" ", len(sign))
	for i, line := range lines {
		if lines[i] = space + line; i == 0 {
			lines[i] = sign + line
		}
	}
	return lines
}
