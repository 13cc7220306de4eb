package commands

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aymanbagabas/go-udiff/lcs"

	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/term"
	"example.com/gstate/tree"
)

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
		return " (" + resetText(event) + ")"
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
