package table

import (
	"fmt"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/overload/runqueue"
	"example.com/gstate/jepsen-like/internal/overload/runqueue/protocol"
)

// Result is the outcome of a row.
type Result struct {
	// Violations lists the requirements that the row missed, and the findings of the checkers.
	Violations []string
	// Undecided lists what the checkers could not decide, and says if the load was too light.
	Undecided []string

	row   Row
	queue time.Duration
	// elections counts the new terms from the start of the load.
	elections int
	// The counts of calls cover those that a survivor invoked during the load.
	writes, failedWrites, failedReads int
	lostLocks, lostSessions           int
	// excusedLocks counts the lost locks that the row allows.
	excusedLocks int
	// median and longest are durations of those writes, including the failed ones.
	median, longest time.Duration
	// outage is the longest time in which one of observation.resuming had no write acknowledged.
	outage time.Duration
	// unready counts the probes, and the status samples during the load, that found a node not ready. A late probe counts too.
	unready                   int
	medianProbe, longestProbe time.Duration
	// served is the share of the survivors' capacity that HTTP requests with status 200 have used.
	served float64
	// refused counts their responses with status 503.
	refused int
}

// judge measures a run and checks it.
func (r Row) judge(o observation) Result {
	result := Result{row: r, queue: o.queue}
	// A read that was in flight when its process was killed has no result to check.
	calls := slices.DeleteFunc(history.Calls(o.events), func(c history.Call) bool { return c.Kind == history.Info && !c.Function.Writes() })
	result.measureCalls(o)
	result.measureStatus(o)
	result.measureResponses(o)
	for _, id := range o.resuming {
		result.outage = max(result.outage, outageOf(id, o))
	}
	var dumps []history.Dump
	for _, final := range o.finals {
		dumps = append(dumps, final.Dump)
		result.queue = max(result.queue, final.Queue)
		result.lostLocks += count(final.LostLock)
		result.excusedLocks += count(final.LateRefresh && r.required.slowWrite > 0 && result.longest >= r.required.slowWrite)
		result.lostSessions += count(final.LostSession)
	}
	result.Violations = result.missed()
	if o.unfinished != nil {
		result.Violations = append(result.Violations, fmt.Sprint("after the load: ", o.unfinished))
	}
	if least := r.leastQueue(); o.queue < least {
		result.Undecided = append(result.Undecided, fmt.Sprintf("queue: %s, want at least %v", seconds(o.queue), least))
	}
	if r.UsesAdmit() && result.refused == 0 {
		result.Undecided = append(result.Undecided, "no request was refused")
	}
	// The locks take revisions that are not in the history, so the final revision is not compared with the number of writes.
	for _, finding := range slices.Concat(checker.Linearizable(calls), checker.Items(calls, dumps), checker.Revisions(calls, 0),
		checker.Digests(o.events), checker.Agreement(dumps)) {
		if finding.Undecided {
			result.Undecided = append(result.Undecided, finding.String())
		} else {
			result.Violations = append(result.Violations, finding.String())
		}
	}
	return result
}

// leastQueue returns half of the queue that the row intends. It is 0 if the load does not yield, because its queue then varies.
func (r Row) leastQueue() time.Duration {
	if r.load.NoYield || r.load.Limited {
		return 0
	}
	return time.Duration(r.load.Goroutines) * r.load.Turn / runqueue.Processors / 2
}

func count(is bool) int {
	if is {
		return 1
	}
	return 0
}

// measureCalls uses events, because a history.Call lacks the time at which an indeterminate write returned.
func (r *Result) measureCalls(o observation) {
	sent := map[int64]time.Duration{}
	var durations []time.Duration
	for _, event := range o.events {
		invoked, measured := sent[event.Number]
		switch {
		case event.Kind == history.Invoke && o.from <= event.Time && event.Time < o.to && slices.Contains(o.survivors, event.Node):
			sent[event.Number] = event.Time
		case measured && event.Function.Writes():
			durations = append(durations, event.Time-invoked)
			r.failedWrites += count(event.Kind != history.OK)
		case measured:
			r.failedReads += count(event.Kind != history.OK)
		}
	}
	r.writes = len(durations)
	r.median, r.longest = medianAndLongest(durations)
}

func (r *Result) measureStatus(o observation) {
	var before, after uint64
	for _, event := range o.events {
		if event.Function != history.Looked {
			continue
		}
		after = max(after, event.Term)
		if event.Time < o.from {
			before = after
		} else if event.Time < o.to {
			r.unready += count(event.Code == protocol.NotReady)
		}
	}
	r.elections = int(after - before)
	var durations []time.Duration
	for _, p := range o.probes {
		durations = append(durations, p.took)
		r.unready += count(!p.ready || p.took >= probeLimit)
	}
	r.medianProbe, r.longestProbe = medianAndLongest(durations)
}

func (r *Result) measureResponses(o observation) {
	capacity := runqueue.Processors * (o.to - o.from) * time.Duration(len(o.responses))
	for _, received := range o.responses {
		r.served += float64(time.Duration(received.served)*r.row.handler.Cost) / float64(capacity)
		r.refused += received.refused
	}
}

func medianAndLongest(durations []time.Duration) (median, longest time.Duration) {
	if len(durations) == 0 {
		return 0, 0
	}
	slices.Sort(durations)
	return durations[len(durations)/2], durations[len(durations)-1]
}

// outageOf returns the longest time without an acknowledged write of one instance, until the load ends.
func outageOf(id string, o observation) (longest time.Duration) {
	last := o.outageFrom
	for _, event := range o.events {
		if event.Node == id && event.Kind == history.OK && event.Function.Writes() && last < event.Time && event.Time < o.to {
			longest, last = max(longest, event.Time-last), event.Time
		}
	}
	return max(longest, o.to-last)
}

// missed lists the requirements that the figures do not meet.
func (r Result) missed() (missed []string) {
	addIf := func(misses bool, format string, args ...any) {
		if misses {
			missed = append(missed, fmt.Sprintf(format, args...))
		}
	}
	want := r.row.required
	addIf(r.writes == 0, "no write completed")
	addIf(want.elections != unlimited && r.elections > want.elections, "elections: %d, want at most %d", r.elections, want.elections)
	addIf(want.noFailures && r.failedWrites > 0, "failed writes: %d, want none", r.failedWrites)
	addIf(want.noFailures && r.failedReads > 0, "failed reads: %d, want none", r.failedReads)
	addIf(!want.losses && r.lostLocks > r.excusedLocks, "lost locks: %d, want none", r.lostLocks)
	addIf(!want.losses && r.lostSessions > 0, "lost sessions: %d, want none", r.lostSessions)
	addIf(want.median > 0 && r.median >= want.median, "median write: %s, want under %v", seconds(r.median), want.median)
	addIf(want.outage > 0 && r.outage >= want.outage, "time until writes resume: %s, want under %v", seconds(r.outage), want.outage)
	addIf(want.ready && r.unready > 0, "probes and samples that found a node not ready: %d, want none", r.unready)
	addIf(r.served < want.served, "served requests: %s of the capacity, want at least %s", percent(r.served), percent(want.served))
	return missed
}
