package report

import (
	"cmp"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/rules"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

const (
	// drawnPerRule limits the drawn findings of one rule. One cause often violates a rule on every
	// item.
	drawnPerRule = 3
	// drawnCalls is the number of a finding's last calls that are drawn.
	drawnCalls = 12
	// before is how long before the decisive call a fault is considered relevant.
	before = 3 * time.Second
	// beside is the time shown before and after the calls.
	beside = 10 * time.Millisecond
	// colors is the number of fault colors in the style sheet.
	colors = 8
)

// drawing is a finding with its counterexample on a separate time axis.
type drawing struct {
	ID        string
	Finding   checker.Finding
	Guarantee string
	// Again is set if an earlier drawing has the same rule.
	Again bool
	// At is the time of the violation, and When is that time as text.
	At   time.Duration
	When string
	// Around describes the faults at that time.
	Around string
	// Earlier is the number of calls that are not drawn.
	Earlier int
	Faults  []drawnFault
	Calls   []drawnCall
	Ticks   []tick
}

// span is an interval of the axis, in percent of its width.
type span struct{ Left, Width float64 }

type drawnFault struct {
	span
	Fault Fault
	Color int
}

type drawnCall struct {
	span
	Who, Asked, Answered, When string
	// Kind is the call's outcome, or "end" for a final read.
	Kind history.Kind
	// Decisive marks the call that cannot be explained.
	Decisive bool
}

// drawer draws the findings of one run.
type drawer struct {
	record     harness.Record
	operations map[int64]operation
	faults     []Fault
	colors     map[string]int
	end        time.Duration
}

// draw returns the drawings of the first findings of each rule.
func (a drawer) draw(findings []checker.Finding) []drawing {
	var drawings []drawing
	count := map[string]int{}
	for _, finding := range findings {
		if count[finding.Rule]++; count[finding.Rule] <= drawnPerRule {
			d := a.drawOne(finding)
			d.ID = fmt.Sprintf("finding-%d", len(drawings)+1)
			d.Again = count[finding.Rule] > 1
			drawings = append(drawings, d)
		}
	}
	return drawings
}

func (a drawer) drawOne(finding checker.Finding) drawing {
	d := drawing{
		Finding:   finding,
		Guarantee: rules.Guarantee(finding.Rule),
		At:        a.moment(finding),
		Earlier:   max(0, len(finding.Calls)-drawnCalls),
	}
	d.When = "at the end of the run"
	if d.At < a.end {
		d.When = "at " + seconds(d.At)
	}
	d.Around = around(a.faults, d.At)
	var shown []operation
	for _, call := range finding.Calls[d.Earlier:] {
		shown = append(shown, a.times(call))
	}
	if len(shown) > 0 {
		a.place(&d, shown)
	}
	return d
}

// moment returns the time of a finding: by default, when its decisive call completed.
func (a drawer) moment(finding checker.Finding) time.Duration {
	switch {
	case finding.At > 0:
		return finding.At
	case len(finding.Calls) == 0:
		return a.end
	}
	return a.times(finding.Calls[len(finding.Calls)-1]).end
}

// times adds a call's times. Calls that a checker synthesized, such as final reads, are placed at
// the end of the run.
func (a drawer) times(call history.Call) operation {
	if known, ok := a.operations[call.Number]; ok && call.Number > 0 {
		return operation{call, known.start, known.end}
	}
	return operation{call, a.end, a.end}
}

// place puts the calls, and the faults around them, on one axis.
func (a drawer) place(d *drawing, shown []operation) {
	first, last := shown[0].start, shown[0].end
	var moments []time.Duration
	for _, o := range shown {
		first, last = min(first, o.start), max(last, o.end)
		moments = append(moments, o.start, o.end)
	}
	// A fault is drawn if it overlaps one of the calls or shortly precedes the decisive time.
	near := slices.DeleteFunc(slices.Clone(a.faults), func(f Fault) bool {
		return !f.overlaps(d.At-before, d.At) && !slices.ContainsFunc(shown, func(o operation) bool { return f.overlaps(o.start, o.end) })
	})
	for _, f := range near {
		moments = append(moments, max(f.Start, first-before), min(f.End, last))
	}
	x := newAxis(append(moments, first-beside, last+beside))
	d.Ticks = x.ticks()
	for _, f := range near {
		d.Faults = append(d.Faults, drawnFault{x.span(f.Start, f.End), f, a.colors[f.Name] % colors})
	}
	for i, o := range shown {
		d.Calls = append(d.Calls, a.drawCall(x, o, i == len(shown)-1))
	}
	slices.SortStableFunc(d.Calls, func(a, b drawnCall) int { return cmp.Compare(a.Left, b.Left) })
}

func (a drawer) drawCall(x axis, o operation, decisive bool) drawnCall {
	drawn := drawnCall{
		span:     x.span(o.start, o.end),
		Who:      a.who(o.Call),
		Asked:    describeRequest(o.Call),
		Answered: describeOutcome(o.Call),
		When:     fmt.Sprintf("%s, took %s", seconds(o.start), length(o.took())),
		Kind:     o.Kind,
		Decisive: decisive,
	}
	switch {
	case o.Number == 0:
		drawn.Kind, drawn.When = "end", "after the run"
	case o.Kind == history.Info:
		drawn.Width = 100 - drawn.Left
		drawn.When = fmt.Sprintf("%s, outcome unknown after %s", seconds(o.start), length(o.took()))
	}
	return drawn
}

// who names the client and the node of a call.
func (a drawer) who(call history.Call) string {
	if call.Number == 0 {
		return "node " + call.Node
	}
	client, ok := a.record.Config.ClientOf(call.Process)
	if !ok {
		return "after the faults, node " + call.Node
	}
	return fmt.Sprintf("client %d, node %s", client, call.Node)
}

// span returns the position of an interval, rounded to 0.01%.
func (a axis) span(from, to time.Duration) span {
	left := math.Round(a.place(from)*100) / 100
	return span{left, math.Round((a.place(to)-left)*100) / 100}
}

// around describes the faults that were active at a time, or else the last one to end before it.
func around(faults []Fault, at time.Duration) string {
	var last *Fault
	text := ""
	for i, f := range faults {
		switch {
		case f.overlaps(at, at):
			if text != "" {
				text += "; and "
			}
			text += fmt.Sprintf("during the %s, which began %s earlier", f, length(at-f.Start))
		case f.End < at && (last == nil || f.End > last.End):
			last = &faults[i]
		}
	}
	if text == "" && last != nil {
		text = fmt.Sprintf("%s after the end of the %s", length(at-last.End), last)
	}
	return text
}

// axis maps times to horizontal positions. It preserves order and overlap but compresses long gaps,
// so that operations of a few milliseconds are visible next to one from 30 s earlier.
type axis struct {
	moments []time.Duration
	places  []float64
}

// margin is the free space at each end of an axis, in percent.
const margin = 2

// newAxis returns an axis for intervals that start or end at the given moments.
func newAxis(moments []time.Duration) axis {
	moments = slices.Compact(slices.Sorted(slices.Values(moments)))
	a := axis{moments: moments, places: make([]float64, len(moments))}
	for i := 1; i < len(moments); i++ {
		gap := float64(moments[i]-moments[i-1]) / float64(time.Millisecond)
		a.places[i] = a.places[i-1] + 1 + math.Log1p(gap)
	}
	scale := 0.0
	if len(moments) > 1 {
		scale = (100 - 2*margin) / a.places[len(moments)-1]
	}
	for i := range a.places {
		a.places[i] = margin + scale*a.places[i]
	}
	return a
}

// place returns the position of t in percent of the width. Times outside the axis map to its edges.
func (a axis) place(t time.Duration) float64 {
	at, exact := slices.BinarySearch(a.moments, t)
	switch {
	case exact:
		return a.places[at]
	case at == 0:
		return 0
	case at == len(a.moments):
		return 100
	}
	part := float64(t-a.moments[at-1]) / float64(a.moments[at]-a.moments[at-1])
	return a.places[at-1] + part*(a.places[at]-a.places[at-1])
}

// labelGap is the least distance between labels, in percent. It leaves room for their text on a phone.
const labelGap = 18

type tick struct {
	Left float64
	Text string
}

// ticks returns as many labels as fit.
func (a axis) ticks() []tick {
	var ticks []tick
	next := 0.0
	for i, moment := range a.moments {
		if a.places[i] >= next && a.places[i] <= 100-labelGap/2 {
			ticks = append(ticks, tick{a.places[i], seconds(moment)})
			next = a.places[i] + labelGap
		}
	}
	return ticks
}

// seconds formats a time since the start of the run.
func seconds(t time.Duration) string { return fmt.Sprintf("%.3f s", t.Seconds()) }

// length formats a duration.
func length(t time.Duration) string {
	switch {
	case t >= time.Second:
		return fmt.Sprintf("%.2f s", t.Seconds())
	case t >= 10*time.Millisecond:
		return fmt.Sprintf("%d ms", t.Milliseconds())
	}
	return fmt.Sprintf("%.1f ms", float64(t)/float64(time.Millisecond))
}

// describeRequest describes a request, as in "update users/u7 as write #9, if unmodified since revision 12".
func describeRequest(call history.Call) string {
	switch call.Function {
	case history.Transact:
		return transaction(call)
	case history.Outcome:
		return fmt.Sprintf("outcome of write #%d of %s", call.Of, call.Item)
	}
	text := fmt.Sprintf("%s %s", call.Function, call.Item)
	if call.Linearizable {
		text = "linearizable " + text
	}
	if call.Function.Writes() && call.Function != history.Remove {
		text += fmt.Sprintf(" as write #%d", call.Number)
	}
	if call.IfMatch > 0 {
		text += fmt.Sprintf(", if unmodified since revision %d", call.IfMatch)
	}
	if call.TTL > 0 {
		text += fmt.Sprintf(", with a lease of %v", call.TTL)
	}
	if call.Ephemeral > 0 {
		text += ", ephemeral on node " + call.Node
	}
	if call.While != "" {
		text += ", deleted together with " + call.While
	}
	if call.Held != "" {
		text += fmt.Sprintf(", while holding lock %s with token %d", call.Held, call.Token)
	}
	if call.AtLeast > 0 {
		text += fmt.Sprintf(", at revision %d or later", call.AtLeast)
	}
	return text
}

// transaction describes a transaction, as in "append 12 to lists1/k2 and get lists1/k0, if
// lists1/k0 is unmodified since revision 12".
func transaction(call history.Call) string {
	var then, conditions []string
	for _, clause := range call.Then {
		switch {
		case clause.Value == nil:
			then = append(then, fmt.Sprintf("%s %s", clause.Function, clause.Item))
		case clause.Function == history.Set:
			then = append(then, fmt.Sprintf("set %s to %s", clause.Item, clause.Value))
		default:
			then = append(then, fmt.Sprintf("%s %s to %s", clause.Function, clause.Value, clause.Item))
		}
	}
	for _, clause := range call.If {
		condition := fmt.Sprintf("%s is %s", clause.Item, clause.Function)
		switch clause.Function {
		case history.Unmodified:
			condition += fmt.Sprintf(" since revision %d", clause.Since)
		case history.Matches:
			condition = fmt.Sprintf("query %s at %s returns %s", clause.Query, clause.Item, clause.Result)
		}
		conditions = append(conditions, condition)
	}
	text := strings.Join(then, " and ")
	if len(conditions) > 0 {
		text += ", if " + strings.Join(conditions, " and ")
	}
	return text
}

// describeOutcome describes a call's outcome.
func describeOutcome(call history.Call) string {
	switch {
	case call.Kind == history.Info:
		return "outcome unknown: it may have been applied, or may be applied later"
	case call.Kind == history.Fail:
		return "rejected" + reason(call)
	case call.Function == history.Get && call.Whole != nil:
		return "read " + short(call.Whole) + atRevision(call)
	case call.Function == history.Get && call.Found:
		return fmt.Sprintf("read the value of write #%d", call.Value) + atRevision(call)
	case call.Function == history.Get:
		return "not found" + atRevision(call)
	case call.Results != nil:
		return "accepted" + atRevision(call) + ", returned " + short(call.Results)
	case call.Function.Writes():
		return "accepted" + atRevision(call)
	}
	return "succeeded" + atRevision(call)
}

// maxValueBytes limits the bytes shown of a value.
const maxValueBytes = 200

// short returns the JSON of v, truncated.
func short(v any) string {
	text, _ := json.Marshal(v)
	if len(text) > maxValueBytes {
		return string(text[:maxValueBytes]) + "..."
	}
	return string(text)
}

func reason(call history.Call) string {
	if call.Code == "" {
		return ": " + call.Detail
	}
	return " with " + call.Code + atRevision(call)
}

func atRevision(call history.Call) string {
	if call.Revision == 0 {
		return ""
	}
	return fmt.Sprintf(" at revision %d", call.Revision)
}
