package checker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"example.com/gstate/jepsen-like/history"
)

// Counters checks that each increment was applied exactly once, and that the outcomes reported for
// indeterminate writes are true. It does not use revisions.
func Counters(calls []history.Call, dumps []history.Dump) []Finding {
	var findings []Finding
	for _, counter := range byItem(calls) {
		findings = append(findings, sums(counter)...)
		findings = append(findings, bounds(counter, dumps)...)
	}
	return append(findings, outcomes(calls)...)
}

// sums reports two increments that returned the same value, which means that one was lost.
func sums(counter itemCalls) []Finding {
	var findings []Finding
	first := map[int64]history.Call{}
	for _, call := range settled(counter.calls) {
		sum, known := sumOf(call)
		if other, taken := first[sum]; known && taken {
			findings = append(findings, Finding{Rule: "counters", Text: fmt.Sprintf("lost increment: two increments both returned %d, want distinct values", sum),
				Calls: []history.Call{other, call}})
		}
		if known {
			first[sum] = call
		}
	}
	return findings
}

// sumOf returns the value that an acknowledged increment returned.
func sumOf(call history.Call) (int64, bool) {
	if call.Kind != history.OK || call.Function != history.Transact || len(call.Results) != 1 {
		return 0, false
	}
	sum, err := strconv.ParseInt(string(call.Results[0]), 10, 64)
	return sum, err == nil
}

// bounds checks each read and each final value. The count must be at least the number of increments
// acknowledged before the read was invoked, and at most the number that were invoked before it
// completed and did not fail.
func bounds(counter itemCalls, dumps []history.Dump) []Finding {
	var findings []Finding
	additions, reads := split(counter, dumps)
	acknowledged, sent := places(additions)
	for _, read := range reads {
		least, most := below(acknowledged, read.Invoked), below(sent, read.Returned)
		if read.Value < least || read.Value > most {
			findings = append(findings, Finding{Rule: "counters", Text: fmt.Sprintf(
				"increment lost or applied twice: counter %s is %d, want %d to %d", counter.item, read.Value, least, most), Calls: []history.Call{read}})
		}
	}
	return findings
}

// places returns the sorted history indexes of the increments' acknowledgements, and of the
// invocations of those that did not fail.
func places(additions []history.Call) (acknowledged, sent []int) {
	for _, call := range additions {
		if call.Kind == history.OK {
			acknowledged = append(acknowledged, call.Returned)
		}
		if call.Kind != history.Fail {
			sent = append(sent, call.Invoked)
		}
	}
	slices.Sort(acknowledged)
	slices.Sort(sent)
	return acknowledged, sent
}

// below counts the indexes that are less than place. History indexes are unique.
func below(places []int, place int) int64 {
	n, _ := slices.BinarySearch(places, place)
	return int64(n)
}

// split separates the increments, with their outcomes resolved, from the reads.
func split(counter itemCalls, dumps []history.Dump) (additions, reads []history.Call) {
	for _, call := range settled(counter.calls) {
		switch {
		case call.Function == history.Transact:
			additions = append(additions, call)
		case call.Function == history.Get && call.Kind == history.OK:
			reads = append(reads, call)
		}
	}
	for _, dump := range dumps {
		reads = append(reads, seen(counter.item, dump))
	}
	return additions, reads
}

// outcomes reports outcome lookups of one write that contradict each other.
func outcomes(calls []history.Call) []Finding {
	var findings []Finding
	reported := map[int64]history.Call{}
	for _, call := range calls {
		if call.Function != history.Outcome || call.Kind != history.OK && call.Code != history.GivenUp {
			continue
		}
		other, asked := reported[call.Of]
		if asked && (other.Kind != call.Kind || other.Revision != call.Revision || !sameResults(other.Results, call.Results)) {
			findings = append(findings, Finding{Rule: "counters", Text: "two lookups of one write's outcome returned different results; want a resolved outcome to be final",
				Calls: []history.Call{other, call}})
		}
		reported[call.Of] = call
	}
	return findings
}

func sameResults(a, b []json.RawMessage) bool { return compact(a) == compact(b) }
