package report

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
)

// Fault is one fault of a run.
type Fault struct {
	Name string `json:"name"`
	// Node is the fault's target, or empty if it has no single target.
	Node string `json:"node,omitempty"`
	// Detail holds the fault's random parameters. Effect is its observed effect, or empty if it had
	// none.
	Detail string `json:"detail,omitempty"`
	Effect string `json:"effect,omitempty"`
	// Leader is set if the target was the leader.
	Leader bool `json:"leader,omitempty"`
	// Start and End are relative to the start of the run.
	Start time.Duration `json:"start_ns"`
	End   time.Duration `json:"end_ns"`
	// Outage is the longest period without an acknowledged write that overlaps the fault.
	Outage time.Duration `json:"outage_ns"`
}

// faultsOf pairs the start and end events of the nemesis. A fault without an end event lasts until
// the final heal.
func faultsOf(events []history.Event) []Fault {
	var faults []Fault
	open := map[fault]int{}
	for _, event := range events {
		if event.Process != history.Nemesis {
			continue
		}
		name, isEnd := strings.CutSuffix(string(event.Function), nemesis.EndSuffix)
		key := fault{name, event.Node}
		at, isOpen := open[key]
		switch {
		case name == nemesis.HealName:
			closeAll(faults, open, event.Time)
		case isEnd && isOpen:
			faults[at].End, faults[at].Effect = event.Time, event.Detail
			delete(open, key)
		case !isEnd:
			open[key] = len(faults)
			faults = append(faults, begun(name, event))
		}
	}
	closeAll(faults, open, duration(events))
	return faults
}

// fault identifies an active fault.
type fault struct{ name, node string }

func begun(name string, event history.Event) Fault {
	detail, leads := event.Detail, nemesis.HitLeader(event.Detail)
	if leads {
		detail = strings.TrimSpace(strings.TrimPrefix(detail, nemesis.Leader))
	}
	return Fault{Name: name, Node: event.Node, Detail: detail, Leader: leads, Start: event.Time}
}

func closeAll(faults []Fault, open map[fault]int, now time.Duration) {
	for _, at := range open {
		faults[at].End = now
	}
	clear(open)
}

// healed returns the time of the final heal, or the end of a history that has none.
func healed(events []history.Event) time.Duration {
	for _, event := range events {
		if event.Process == history.Nemesis && event.Function == nemesis.HealName {
			return event.Time
		}
	}
	return duration(events)
}

// String names the fault, as in "pause of b, the leader (for 4s)".
func (f Fault) String() string {
	text := f.Name
	if f.Node != "" {
		text += " of " + f.Node
	}
	if f.Leader {
		text += ", the leader"
	}
	if f.Detail != "" {
		text += " (" + f.Detail + ")"
	}
	return text
}

// overlaps reports whether the fault was active at any time in [from, to].
func (f Fault) overlaps(from, to time.Duration) bool { return f.Start <= to && f.End >= from }

// operation is a call with its times.
type operation struct {
	history.Call
	// start and end are the times of the invocation and the completion. For an unknown outcome, end
	// is when the client gave up; without a completion, it is the end of the history.
	start, end time.Duration
}

func (o operation) took() time.Duration { return o.end - o.start }

// operationsOf returns the operations of a history in invocation order.
func operationsOf(events []history.Event) []operation {
	ends := map[int64]time.Duration{}
	for _, event := range events {
		if event.Process >= 0 && event.Kind != history.Invoke {
			ends[event.Number] = event.Time
		}
	}
	var operations []operation
	for _, call := range history.Calls(events) {
		end, ended := ends[call.Number]
		if !ended {
			end = duration(events)
		}
		operations = append(operations, operation{call, events[call.Invoked].Time, end})
	}
	return operations
}

// duration is the time of the last event.
func duration(events []history.Event) time.Duration {
	if len(events) == 0 {
		return 0
	}
	return events[len(events)-1].Time
}

// shortestOutage is the shortest gap that counts as an outage. The clients complete about 100
// writes in that time, and an election takes longer.
const shortestOutage = 250 * time.Millisecond

// Outage is a period in which clients sent writes but none was acknowledged.
type Outage struct {
	Start time.Duration `json:"start_ns"`
	End   time.Duration `json:"end_ns"`
	// Faults describes the faults that overlap the outage.
	Faults []string `json:"faults"`
}

// Length returns the duration of the outage.
func (o Outage) Length() time.Duration { return o.End - o.Start }

// outagesOf returns the outages, longest first, and sets each fault's Outage. It ignores the time
// after last, when the clients pause.
func outagesOf(operations []operation, faults []Fault, last time.Duration) []Outage {
	var outages []Outage
	for _, gap := range gaps(operations, last) {
		for i, f := range faults {
			if f.overlaps(gap.Start, gap.End) {
				faults[i].Outage = max(faults[i].Outage, gap.Length())
				gap.Faults = append(gap.Faults, f.String())
			}
		}
		if gap.Length() >= shortestOutage {
			outages = append(outages, gap)
		}
	}
	slices.SortStableFunc(outages, func(a, b Outage) int { return cmp.Compare(b.Length(), a.Length()) })
	return outages
}

// gaps returns the intervals between consecutive acknowledged writes, starting at the first
// operation.
func gaps(operations []operation, last time.Duration) []Outage {
	var times []time.Duration
	for _, o := range operations {
		if o.Kind == history.OK && o.Function.Writes() && o.end <= last {
			times = append(times, o.end)
		}
	}
	slices.Sort(times)
	if len(operations) == 0 {
		return nil
	}
	var found []Outage
	from := operations[0].start
	for _, at := range append(times, last) {
		found = append(found, Outage{Start: from, End: at})
		from = at
	}
	return found
}
