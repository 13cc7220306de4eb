package harness

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/check/rules"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/load/general"
	"example.com/gstate/jepsen-like/internal/load/workload"
)

// Verdict is the result of checking a run.
type Verdict struct {
	// Violations are the findings that show a violated guarantee.
	Violations []checker.Finding
	// Void lists the reasons why the run is inconclusive.
	Void []string
	// Failure is the harness's own error, if any.
	Failure string
	// General says how much the general workload checked. It is empty if that workload did not run.
	General string
}

// Outcome is a verdict in one word.
type Outcome string

// The outcomes of a run.
const (
	Pass      Outcome = "PASS"
	Violation Outcome = "FAIL"
	Void      Outcome = "VOID"
	Broken    Outcome = "BROKEN"
)

// Outcome returns the verdict in one word. Broken takes precedence, because a failure of the
// harness can cause violations. A violation counts even in an inconclusive run.
func (v Verdict) Outcome() Outcome {
	switch {
	case v.Failure != "":
		return Broken
	case len(v.Violations) > 0:
		return Violation
	case len(v.Void) > 0:
		return Void
	}
	return Pass
}

// Judge checks a saved run with the current checkers. It fails if the run used a workload that no
// longer exists.
func (r Record) Judge() (Verdict, error) {
	shares, err := workload.Choose(workload.All(r.Nodes), r.Config.Workloads)
	if err != nil {
		return Verdict{}, err
	}
	return r.judge(shares), nil
}

func (r Record) judge(shares []workload.Share) Verdict {
	v := Verdict{Failure: r.Failure}
	// These findings come last: if one call violates several rules, its workload's finding is the
	// clearest.
	modeled := general.Check(r.Events)
	witnessed := r.witness(modeled.Foreign)
	r.Events = r.until()
	calls := history.Calls(r.Events)
	for _, finding := range slices.Concat(r.findings(shares, calls, modeled.Foreign), modeled.Findings, checker.Availability(r.Events, r.Config.maxGap()), witnessed) {
		if finding.Undecided {
			v.Void = append(v.Void, finding.String())
		} else {
			v.Violations = append(v.Violations, finding)
		}
	}
	slices.SortStableFunc(v.Violations, func(a, b checker.Finding) int { return cmp.Compare(a.Place(), b.Place()) })
	v.Void = append(v.Void, r.voidReasons(shares, tallyOf(r.Events), duringFaults(r.Events, calls))...)
	if r.Config.General > 0 {
		v.General = modeled.String()
		if modeled.Writes == 0 {
			v.Void = append(v.Void, "the general workload made no write")
		}
	}
	return v
}

// duringFaults returns the calls that were invoked before the cluster had recovered.
func duringFaults(events []history.Event, calls []history.Call) []history.Call {
	settled, ok := history.SettledAt(events)
	return where(calls, func(call history.Call) bool { return !ok || call.Invoked <= settled.Index })
}

// findings runs the checkers. If the nodes did not converge, the checkers get no dumps.
func (r Record) findings(shares []workload.Share, calls []history.Call, foreign checker.Foreign) []checker.Finding {
	var findings []checker.Finding
	for _, crash := range r.Crashes {
		findings = append(findings, checker.Finding{Rule: "crash", Text: crash.String(), At: crash.At.Sub(r.Began)})
	}
	if r.End.Problem == "" {
		findings = append(findings, checker.Agreement(r.End.Dumps)...)
	} else {
		findings = append(findings, checker.Finding{Rule: "liveness", Text: r.End.Problem})
	}
	findings = slices.Concat(findings, foreign.Revisions(calls, r.End.revision()), checker.Sessions(calls), checker.Restarts(calls))
	findings = slices.Concat(findings, checker.Contract(calls), checker.Digests(r.Events), checker.Resources(r.Events))
	if settled, ok := history.SettledAt(r.Events); ok {
		findings = append(findings, checker.Staleness(calls, settled.Time)...)
	}
	for _, share := range shares {
		own := of(share.Workload.Name(), calls)
		findings = append(findings, share.Workload.Check(own, r.End.Dumps)...)
		if judge, ok := share.Workload.(workload.Judge); ok {
			findings = append(findings, judge.Judge(r.Events, calls, own)...)
		}
	}
	exercise := of(livenessWorkload, calls)
	if len(exercise) > 0 {
		findings = append(findings, checker.Liveness(exercise, r.Nodes, livenessEach)...)
	}
	return append(findings, checker.Items(exercise, r.End.Dumps)...)
}

// until returns the events up to the restore of a backup.
func (r Record) until() []history.Event {
	if r.Back == nil {
		return r.Events
	}
	return r.Events[:r.Back.From]
}

// witness replays the whole history, including the restore phase.
func (r Record) witness(foreign checker.Foreign) []checker.Finding {
	dumps, findings := r.End.Dumps, []checker.Finding(nil)
	if r.Back != nil {
		dumps, findings = slices.Concat(dumps, r.Back.Dumps), r.Back.findings()
	}
	return append(findings, foreign.Witness(r.Feeds, history.Calls(r.Events), dumps)...)
}

const (
	// longestGap is the longest allowed write outage. A leader with a hung disk keeps leading for
	// 20 s; the rest allows for an election during other faults.
	longestGap = 28 * time.Second
	// orderlyGap is the limit if all faults are graceful operations. The leader transfers its
	// leadership, or else there is one election of 1 s; the rest allows for a busy machine.
	orderlyGap = 5 * time.Second
)

// maxGap returns the longest allowed write outage for the configured faults.
func (c Config) maxGap() time.Duration {
	if slices.ContainsFunc(c.Nemeses, func(name string) bool { return !nemesis.IsOrderly(name) }) {
		return longestGap
	}
	return orderlyGap
}

// of returns the calls of one workload.
func of(name string, calls []history.Call) []history.Call {
	return where(calls, func(call history.Call) bool { return call.Workload == name })
}

func where(calls []history.Call, wanted func(history.Call) bool) (found []history.Call) {
	for _, call := range calls {
		if wanted(call) {
			found = append(found, call)
		}
	}
	return found
}

func succeeded(calls []history.Call) int {
	return len(where(calls, func(call history.Call) bool { return call.Kind == history.OK }))
}

// shownFindings limits the printed violations per rule. One cause often violates a rule on every
// item.
const shownFindings = 3

// Print prints the run's statistics, its findings and the verdict.
func (r Record) Print(out io.Writer, v Verdict) {
	r.summarize(out)
	v.printVerdict(out)
}

func (v Verdict) printVerdict(out io.Writer) {
	if v.General != "" {
		fmt.Fprintln(out, "general workload:", v.General)
	}
	count := map[string]int{}
	for _, finding := range v.Violations {
		count[finding.Rule]++
		if guarantee := rules.Guarantee(finding.Rule); count[finding.Rule] == 1 && guarantee != "" {
			fmt.Fprintf(out, "violated guarantee (%s): %s\n", rules.Label(finding.Rule), guarantee)
		}
		if count[finding.Rule] <= shownFindings {
			fmt.Fprintln(out, finding)
		}
	}
	for _, rule := range slices.Sorted(maps.Keys(count)) {
		fmt.Fprintf(out, "%s: %d violations\n", rules.Label(rule), count[rule])
	}
	for _, reason := range v.Void {
		fmt.Fprintln(out, "inconclusive:", reason)
	}
	switch v.Outcome() {
	case Broken:
		fmt.Fprintln(out, "broken:", v.Failure)
		fmt.Fprintln(out, "BROKEN: the harness failed, and any violation above may be a consequence")
	case Violation:
		fmt.Fprintln(out, "FAIL: the cluster violated a guarantee")
	case Void:
		fmt.Fprintln(out, "INCONCLUSIVE: the run tested too little")
	default:
		fmt.Fprintln(out, "PASS")
	}
}

const (
	// ratePerAcknowledged sets the minimum throughput: one acknowledged write per this many
	// scheduled operations. About ten of them are writes, and a busy machine completes a tenth of
	// those. Below that, the faults hit an idle cluster.
	ratePerAcknowledged = 16
	// At least one read in readsPerServed must succeed, or the read checkers have nothing to check.
	readsPerServed = 10
	// faultsForLeader is the number of faults from which one must have hit a leader. With three
	// nodes, half of them do.
	faultsForLeader = 10
	// faultsForEffect is the number of faults of one type from which one must have had an effect. A
	// single fault may hit a node that is already down.
	faultsForEffect = 3
)

// voidReasons returns the reasons why the run is inconclusive. total counts all events.
func (r Record) voidReasons(shares []workload.Share, total tally, calls []history.Call) []string {
	var void []string
	made := sum(total.made)
	if made == 0 {
		void = append(void, "no fault was injected")
	}
	for name, count := range total.made {
		if nemesis.HitsMirror(name) {
			made -= count
		}
	}
	if made >= faultsForLeader && sum(total.leaders) == 0 {
		void = append(void, fmt.Sprintf("none of %d faults hit a leader", made))
	}
	for _, name := range slices.Sorted(maps.Keys(total.made)) {
		if total.made[name] >= faultsForEffect && total.hits[name] == 0 {
			void = append(void, fmt.Sprintf("none of %d %s faults had an effect", total.made[name], name))
		}
	}
	if asked := len(of(backupWorkload, calls)); asked > 0 && r.Back == nil && r.End.Problem == "" {
		void = append(void, fmt.Sprintf("none of %d backup requests succeeded during the faults", asked))
	}
	void = append(void, r.amount(calls)...)
	reads := where(calls, func(call history.Call) bool { return call.Function == history.Get && call.Workload != livenessWorkload })
	if served := succeeded(reads); served*readsPerServed < len(reads) {
		void = append(void, fmt.Sprintf("only %d of %d reads were served during the faults, want at least one in %d", served, len(reads), readsPerServed))
	}
	return append(void, missingCodes(shares, calls)...)
}

// amount checks the number of writes during the faults.
func (r Record) amount(calls []history.Call) []string {
	writes := where(calls, func(call history.Call) bool { return call.Function.Writes() && call.Workload != livenessWorkload })
	invoked, acknowledged := int64(len(writes)), int64(succeeded(writes))
	least := int64(float64(r.Config.Rate)*r.Config.busy().Seconds()) / ratePerAcknowledged
	if r.Config.Writes > 0 {
		least = r.Config.Writes / 2
	}
	var void []string
	if acknowledged < least {
		void = append(void, fmt.Sprintf("only %d writes were acknowledged during the faults, want at least %d", acknowledged, least))
	}
	if invoked < r.Config.Writes {
		void = append(void, fmt.Sprintf("only %d of %d writes were invoked before the time limit", invoked, r.Config.Writes))
	}
	return void
}

// missingCodes reports the error codes that a workload exists to test but never received.
func missingCodes(shares []workload.Share, calls []history.Call) []string {
	var void []string
	met := rejections(calls)
	for _, share := range shares {
		for _, code := range share.Workload.Needs() {
			if met[rejection{share.Workload.Name(), code}] == 0 {
				void = append(void, fmt.Sprintf("workload %s never received the code %s, which it tests", share.Workload.Name(), code))
			}
		}
	}
	return void
}
