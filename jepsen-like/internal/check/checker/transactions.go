package checker

import (
	"encoding/json"
	"fmt"
	"slices"
	"strconv"

	"example.com/gstate/jepsen-like/internal/check/cycles"
	"example.com/gstate/jepsen-like/internal/check/history"
)

// Lists checks that list-append transactions are strictly serializable, using package cycles. Each
// call's Item is the parent of its lists.
func Lists(calls []history.Call, dumps []history.Dump) []Finding {
	var findings []Finding
	for _, anomaly := range cycles.Check(Transactions(calls, dumps)) {
		finding := Finding{Rule: "lists", Text: anomaly.String()}
		for _, edge := range anomaly.Cycle {
			if edge.From < len(calls) {
				finding.Calls = append(finding.Calls, calls[edge.From])
			}
		}
		findings = append(findings, finding)
	}
	return findings
}

// Transactions converts the calls of the lists workload for package cycles, keeping their indexes.
// It appends one read of all lists per dump.
func Transactions(calls []history.Call, dumps []history.Dump) []cycles.Transaction {
	names := map[string][]string{} // the lists under each item
	for _, call := range calls {
		for _, clause := range call.Then {
			if !slices.Contains(names[call.Item], clause.Item) {
				names[call.Item] = append(names[call.Item], clause.Item)
			}
		}
	}
	var all []cycles.Transaction
	for _, call := range calls {
		all = append(all, transaction(call, names))
	}
	for i, dump := range dumps {
		tx := cycles.Transaction{Process: -1 - i, Call: history.Never - 1, Return: history.Never}
		var whole map[string]json.RawMessage
		if json.Unmarshal(dump.Root, &whole) == nil {
			for _, item := range sortedKeys(names) {
				tx.Ops = append(tx.Ops, readsOf(item, whole[item], names[item])...)
			}
		}
		all = append(all, tx)
	}
	return all
}

func transaction(call history.Call, names map[string][]string) cycles.Transaction {
	tx := cycles.Transaction{Process: call.Process, Call: int64(call.Invoked), Return: int64(call.Returned)}
	switch call.Kind {
	case history.Fail:
		tx.Outcome = cycles.Failed
	case history.Info:
		tx.Outcome = cycles.Unknown
	}
	if call.Function == history.Get {
		tx.Ops = readsOf(call.Item, call.Whole, names[call.Item])
	}
	for place, clause := range call.Then {
		if clause.Function == history.Append {
			tx.Ops = append(tx.Ops, cycles.Append(clause.Item, ElementOf(clause)))
		} else if call.Kind == history.OK {
			tx.Ops = append(tx.Ops, cycles.Read(clause.Item, listOf(call.Results[place])...))
		}
	}
	return tx
}

// readsOf returns a read of each list under item. A missing list reads as empty.
func readsOf(item string, whole json.RawMessage, names []string) []cycles.Op {
	var ops []cycles.Op
	lists := ListsOf(item, whole)
	for _, name := range names {
		ops = append(ops, cycles.Read(name, lists[name]...))
	}
	return ops
}

// ListsOf returns the elements of each list under item, keyed by the list's path. The result is
// empty if whole is not an object.
func ListsOf(item string, whole json.RawMessage) map[string][]int {
	var byName map[string]json.RawMessage
	lists := map[string][]int{}
	if json.Unmarshal(whole, &byName) != nil {
		return lists
	}
	for name, list := range byName {
		lists[item+"/"+name] = listOf(list)
	}
	return lists
}

func listOf(text json.RawMessage) []int {
	var list []int
	if json.Unmarshal(text, &list) != nil {
		return nil
	}
	return list
}

// ListJSON returns the JSON of a list. A nil list is equivalent to an empty one.
func ListJSON(list []int) json.RawMessage { return json.RawMessage(compact(slices.Clip(list))) }

// ElementOf returns the element that a clause appends.
func ElementOf(clause history.Clause) int {
	var element int
	if err := json.Unmarshal(clause.Value, &element); err != nil {
		panic(fmt.Sprintf("checker: append of %s, want a number", clause.Value))
	}
	return element
}

// Counters checks that each increment was applied exactly once, and that the outcomes reported for
// indeterminate writes are true. It does not use revisions.
func Counters(calls []history.Call, dumps []history.Dump) []Finding {
	var findings []Finding
	for _, counter := range byItem(calls) {
		findings = slices.Concat(findings, sums(counter), bounds(counter, dumps))
	}
	return append(findings, outcomes(calls)...)
}

// sums reports two increments that returned the same value, which means that one was lost.
func sums(counter itemCalls) (findings []Finding) {
	first := map[int64]history.Call{}
	for _, call := range accepted(settled(counter.calls), history.Transact) {
		if len(call.Results) != 1 {
			continue
		}
		sum, err := strconv.ParseInt(string(call.Results[0]), 10, 64)
		if err != nil {
			continue
		}
		if other, taken := first[sum]; taken {
			findings = append(findings, Finding{Rule: "counters", Text: fmt.Sprintf("lost increment: two increments both returned %d, want distinct values", sum),
				Calls: []history.Call{other, call}})
		}
		first[sum] = call
	}
	return findings
}

// bounds checks each read and each final value. The count must be at least the number of increments
// acknowledged before the read was invoked, and at most the number that were invoked before it
// completed and did not fail.
func bounds(counter itemCalls, dumps []history.Dump) []Finding {
	var findings []Finding
	additions, reads := split(counter, dumps)
	var acknowledged, sent []int // history indexes, which are unique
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

	for _, read := range reads {
		least, _ := slices.BinarySearch(acknowledged, read.Invoked)
		most, _ := slices.BinarySearch(sent, read.Returned)
		if read.Value < int64(least) || read.Value > int64(most) {
			findings = append(findings, Finding{Rule: "counters", Text: fmt.Sprintf(
				"increment lost or applied twice: counter %s is %d, want %d to %d", counter.item, read.Value, least, most), Calls: []history.Call{read}})
		}
	}
	return findings
}

// split separates the increments, with their outcomes resolved, from the reads.
func split(counter itemCalls, dumps []history.Dump) (additions, reads []history.Call) {
	calls := settled(counter.calls)
	reads = accepted(calls, history.Get)
	for _, dump := range dumps {
		reads = append(reads, seen(counter.item, dump))
	}
	return slices.DeleteFunc(calls, func(call history.Call) bool { return call.Function != history.Transact }), reads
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
		if asked && (other.Kind != call.Kind || other.Revision != call.Revision || compact(other.Results) != compact(call.Results)) {
			findings = append(findings, Finding{Rule: "counters", Text: "two lookups of one write's outcome returned different results; want a resolved outcome to be final",
				Calls: []history.Call{other, call}})
		}
		reported[call.Of] = call
	}
	return findings
}
