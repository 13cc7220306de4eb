package report

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/client"
	"example.com/gstate/jepsen-like/internal/run/harness"
)

// Schema is the version of Summary. Adding a field keeps the version; changing or removing one
// needs a new version.
const Schema = 1

// listedPerRule limits the summary's findings per rule.
const listedPerRule = 20

// Summary is the content of summary.json. Times are in nanoseconds, and points in time are relative
// to the start of the run.
type Summary struct {
	Schema int `json:"schema"`
	// Verdict is PASS, FAIL, VOID or BROKEN. Void lists the reasons why the run is inconclusive,
	// and Failure is the harness's own error.
	Verdict harness.Outcome `json:"verdict"`
	Void    []string        `json:"void,omitempty"`
	Failure string          `json:"failure,omitempty"`
	// Rules lists the violated rules in the order of their first violation.
	Rules    []Broken  `json:"rules,omitempty"`
	Findings []Finding `json:"findings,omitempty"`
	// Config has the seed, the workloads, the faults, and the command that repeats the run.
	Config   harness.Config    `json:"config"`
	Nodes    []string          `json:"nodes"`
	Versions map[string]string `json:"versions,omitempty"`
	Began    time.Time         `json:"began"`
	// Duration is the length of the run, and Healed is when the last fault ended. Recovery is how
	// long the nodes then took to converge, or 0 if they did not.
	Duration time.Duration `json:"duration_ns"`
	Healed   time.Duration `json:"healed_ns"`
	Recovery time.Duration `json:"recovery_ns"`
	// Operations are counted by workload and function.
	Operations []Operations `json:"operations"`
	// Kinds counts the faults by name. Faults lists them all.
	Kinds  []Kind  `json:"fault_kinds"`
	Faults []Fault `json:"faults"`
	// Outages are the periods without an acknowledged write, longest first.
	Outages []Outage `json:"outages,omitempty"`
	// Crashes lists unexpected exits, and Problem says why the nodes did not converge. Ends are the
	// nodes' final statuses.
	Crashes []string        `json:"crashes,omitempty"`
	Problem string          `json:"problem,omitempty"`
	Ends    []client.Status `json:"ends,omitempty"`
}

// Broken is a violated rule.
type Broken struct {
	Rule string `json:"rule"`
	// Count is the number of violations, and First the time of the first.
	Count int           `json:"count"`
	First time.Duration `json:"first_ns"`
}

// Finding is the summary's form of a checker.Finding.
type Finding struct {
	Rule string        `json:"rule"`
	Text string        `json:"text"`
	Time time.Duration `json:"time_ns"`
	// Events are the history indexes of the calls' invocations, with the decisive call last.
	Events []int `json:"events,omitempty"`
}

// Operations counts the operations of one function in one workload.
type Operations struct {
	Workload string           `json:"workload"`
	Function history.Function `json:"function"`
	OK       int              `json:"ok"`
	Refused  int              `json:"refused"`
	Unknown  int              `json:"unknown"`
	// Codes counts the failures by error code. A failure without a code never reached a node, or is
	// a read without a response.
	Codes map[string]int `json:"codes,omitempty"`
	// P50, P99 and Max are the latencies of successful operations.
	P50 time.Duration `json:"p50_ns"`
	P99 time.Duration `json:"p99_ns"`
	Max time.Duration `json:"max_ns"`
}

// Kind counts the faults of one name.
type Kind struct {
	Name string `json:"name"`
	// Made counts the injected faults, Effective those that had an effect, and Leader those that
	// hit a leader.
	Made      int `json:"made"`
	Effective int `json:"effective"`
	Leader    int `json:"leader"`
	// Outage is the longest period without an acknowledged write that overlaps one of these faults.
	Outage time.Duration `json:"outage_ns"`
}

func summarize(r harness.Record, v harness.Verdict, operations []operation, at func(checker.Finding) time.Duration) Summary {
	s := Summary{
		Schema: Schema, Verdict: v.Outcome(), Void: v.Void, Failure: v.Failure,
		Config: r.Config, Nodes: r.Nodes, Versions: r.Versions, Began: r.Began,
		Duration: duration(r.Events), Healed: healed(r.Events), Recovery: r.End.Took,
		Operations: countOperations(operations),
		Faults:     faultsOf(r.Events),
		Problem:    r.End.Problem, Ends: r.End.Statuses,
	}
	s.Outages = outagesOf(operations, s.Faults, s.Healed)
	s.Kinds = countFaults(s.Faults)
	for _, crash := range r.Crashes {
		s.Crashes = append(s.Crashes, crash.String())
	}
	s.list(v.Violations, at)
	return s
}

func (s *Summary) list(findings []checker.Finding, at func(checker.Finding) time.Duration) {
	for _, finding := range findings {
		place := slices.IndexFunc(s.Rules, func(b Broken) bool { return b.Rule == finding.Rule })
		if place < 0 {
			place = len(s.Rules)
			s.Rules = append(s.Rules, Broken{Rule: finding.Rule, First: at(finding)})
		}
		broken := &s.Rules[place]
		broken.First = min(broken.First, at(finding))
		if broken.Count++; broken.Count > listedPerRule {
			continue
		}
		listed := Finding{Rule: finding.Rule, Text: finding.Text, Time: at(finding)}
		for _, call := range finding.Calls {
			if call.Invoked != history.Never { // final reads have no index
				listed.Events = append(listed.Events, call.Invoked)
			}
		}
		s.Findings = append(s.Findings, listed)
	}
	slices.SortStableFunc(s.Rules, func(a, b Broken) int { return cmp.Compare(a.First, b.First) })
}

type group struct {
	workload string
	function history.Function
}

func countOperations(operations []operation) []Operations {
	counts := map[group]*Operations{}
	took := map[group][]time.Duration{}
	for _, o := range operations {
		key := group{o.Workload, o.Function}
		if counts[key] == nil {
			counts[key] = &Operations{Workload: key.workload, Function: key.function, Codes: map[string]int{}}
		}
		counts[key].add(o)
		if o.Kind == history.OK {
			took[key] = append(took[key], o.took())
		}
	}
	var list []Operations
	for key, count := range counts {
		slices.Sort(took[key])
		count.P50, count.P99, count.Max = quantile(took[key], 0.5), quantile(took[key], 0.99), quantile(took[key], 1)
		list = append(list, *count)
	}
	slices.SortFunc(list, func(a, b Operations) int {
		return cmp.Or(cmp.Compare(a.Workload, b.Workload), cmp.Compare(a.Function, b.Function))
	})
	return list
}

func (c *Operations) add(o operation) {
	switch o.Kind {
	case history.OK:
		c.OK++
	case history.Fail:
		c.Refused++
		c.Codes[o.Code]++
	default:
		c.Unknown++
	}
}

// quantile returns a quantile of sorted values, or 0 if there are none.
func quantile(sorted []time.Duration, part float64) time.Duration {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[min(int(part*float64(len(sorted))), len(sorted)-1)]
}

func countFaults(faults []Fault) []Kind {
	kinds := map[string]Kind{}
	for _, f := range faults {
		k := kinds[f.Name]
		k.Name = f.Name
		k.Made++
		if f.Effect != "" {
			k.Effective++
		}
		if f.Leader {
			k.Leader++
		}
		k.Outage = max(k.Outage, f.Outage)
		kinds[f.Name] = k
	}
	return slices.SortedFunc(maps.Values(kinds), func(a, b Kind) int { return cmp.Compare(a.Name, b.Name) })
}

// Refusals formats the error codes and their counts.
func (c Operations) Refusals() string {
	var counts []string
	for _, code := range slices.Sorted(maps.Keys(c.Codes)) {
		counts = append(counts, fmt.Sprintf("%s %d", cmp.Or(code, "no response"), c.Codes[code]))
	}
	return strings.Join(counts, ", ")
}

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
	type active struct{ name, node string }
	open := map[active]int{}
	closeAll := func(now time.Duration) {
		for _, at := range open {
			faults[at].End = now
		}
		clear(open)
	}
	for _, event := range events {
		if event.Process != history.Nemesis {
			continue
		}
		name, isEnd := strings.CutSuffix(string(event.Function), nemesis.EndSuffix)
		key := active{name, event.Node}
		at, isOpen := open[key]
		switch {
		case name == nemesis.HealName:
			closeAll(event.Time)
		case isEnd && isOpen:
			faults[at].End, faults[at].Effect = event.Time, event.Detail
			delete(open, key)
		case !isEnd:
			open[key] = len(faults)
			detail, leads := strings.CutPrefix(event.Detail, nemesis.Leader)
			if leads {
				detail = strings.TrimSpace(detail)
			}
			faults = append(faults, Fault{Name: name, Node: event.Node, Detail: detail, Leader: leads, Start: event.Time})
		}
	}
	closeAll(duration(events))
	return faults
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
