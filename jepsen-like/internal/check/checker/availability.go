package checker

import (
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

// Availability checks that no write outage lasts longer than bound. An outage runs from one decided
// write to the next while clients keep trying.
//
// The bound is extended while a leader's clock runs slow, and by the duration of partitions, which
// can destroy the quorum together with an earlier fault. An idle period ends an outage, because
// failed nodes may have recovered and failed again during it.
func Availability(events []history.Event, bound time.Duration) []Finding {
	var findings []Finding
	paces, partitioned := clockFaultsOf(events), partitionsOf(events)
	d := outage{since: -1}
	check := func(until time.Duration) {
		gap := until - d.since
		if d.since < 0 || d.tried == 0 || gap <= bound {
			return
		}
		if allowed := paces.longest(bound, d.since, until) + partitioned.within(d.since, until); gap > allowed {
			findings = append(findings, Finding{Rule: "availability", Text: fmt.Sprintf(
				"write outage of %v starting at %v, during which %d writes were attempted; want at most %v",
				gap.Round(time.Millisecond), d.since.Round(time.Millisecond), d.tried, allowed.Round(time.Millisecond))})
		}
	}
	for _, event := range events {
		switch {
		case event.Process == history.Nemesis || !event.Function.Writes():
			continue
		case event.Kind == history.Invoke:
			if d.since >= 0 && d.waiting == 0 && event.Time-d.last > idleGap {
				check(d.last)
				d.since, d.tried = event.Time, 0
			}
			d.tried++
			d.waiting++
		case event.Kind == history.OK || event.Decided():
			check(event.Time)
			d.since, d.tried = event.Time, 0
			fallthrough
		default:
			d.waiting = max(0, d.waiting-1)
		}
		d.last = event.Time
	}
	return findings
}

// idleGap is the shortest gap between writes that counts as idle. Rejected clients retry much sooner.
const idleGap = 2 * time.Second

// outage is a period in which no write was decided. A write is decided if it is acknowledged or if
// the state machine rejects it; both need a quorum.
type outage struct {
	// since is the start of the outage. It is negative until the first write is decided.
	since time.Duration
	// tried counts the writes invoked during the outage, and waiting all writes in flight.
	tried, waiting int
	// last is the time of the latest invocation or completion.
	last time.Duration
}

// partitions are the periods of network partitions. They do not overlap.
type partitions []clockFault

func partitionsOf(events []history.Event) (all partitions) {
	for i, event := range events {
		if nemesis.Parts(event) {
			all = append(all, clockFault{from: event.Time, to: faultEnd(events[i:])})
		}
	}
	return all
}

// within returns how long the network was partitioned between from and to.
func (p partitions) within(from, to time.Duration) (sum time.Duration) {
	for _, x := range p {
		sum += max(0, x.overlap(from, to))
	}
	return sum
}

// Liveness checks that each node served at least each writes and each linearizable reads after the
// faults were healed.
func Liveness(calls []history.Call, nodes []string, each int) []Finding {
	type count struct{ writes, reads int }
	served := map[string]count{}
	for _, call := range calls {
		at := served[call.Node]
		switch {
		case call.Kind != history.OK:
		case call.Function.Writes():
			at.writes++
		case call.Linearizable && call.Found:
			at.reads++
		}
		served[call.Node] = at
	}
	var findings []Finding
	for _, node := range nodes {
		if got := served[node]; got.writes < each || got.reads < each {
			findings = append(findings, Finding{Rule: "liveness", Text: fmt.Sprintf(
				"after the faults were healed, node %s served only %d of %d writes and %d of %d linearizable reads", node, got.writes, each, got.reads, each)})
		}
	}
	return findings
}
