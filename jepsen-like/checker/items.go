package checker

import (
	"cmp"
	"fmt"
	"slices"

	"example.com/gstate/jepsen-like/history"
)

// MaxUnknown limits the writes with an unknown outcome per item. The search tries subsets of them
// between any two known writes. A workload abandons an item after two or three.
const MaxUnknown = 12

// Items checks that each item has a valid sequential history. It orders the acknowledged writes by
// revision and places some of the indeterminate writes between them, such that every write is
// possible (an update needs the item, an insert its absence) and every read and rejection is
// correct at its revision. The dumps count as final reads of all items.
func Items(calls []history.Call, dumps []history.Dump) []Finding {
	known := floors(calls)
	var findings []Finding
	for _, item := range byItem(calls) {
		s := itemSearch{steps: steps(item, dumps), known: map[position]bool{}}
		for _, call := range item.calls {
			if call.Kind == history.Info && call.Function.Writes() {
				s.unknown = append(s.unknown, unknownWrite{call, known[call.Number].revision})
			}
		}
		if finding, wrong := s.check(item); wrong {
			findings = append(findings, finding)
		}
	}
	return findings
}

// step is a fact about an item with a known position: a write at its revision, or a read or
// rejection that observed that revision.
type step struct {
	call     history.Call
	revision uint64
	write    bool
}

// steps returns the facts about an item in revision order, each write before the observations of
// its revision. It skips calls without a revision.
func steps(item itemCalls, dumps []history.Dump) []step {
	var facts []step
	for _, call := range item.calls {
		refusal := call.Kind == history.Fail && call.Decided()
		if call.Revision > 0 && (call.Kind == history.OK || refusal) {
			write := call.Kind == history.OK && call.Function.Writes()
			facts = append(facts, step{call, call.Revision, write})
		}
	}
	for _, dump := range dumps {
		facts = append(facts, step{call: seen(item.item, dump), revision: dump.Revision})
	}
	slices.SortStableFunc(facts, func(a, b step) int {
		if a.revision == b.revision && a.write != b.write {
			if a.write {
				return -1
			}
			return 1
		}
		return cmp.Compare(a.revision, b.revision)
	})
	return facts
}

// seen returns a dump's value of one item as a read.
func seen(item string, dump history.Dump) history.Call {
	value, found := dump.Items[item]
	return history.Call{
		Kind:     history.OK,
		Request:  history.Request{Function: history.Get, Node: dump.Node, Item: item},
		Answer:   history.Answer{Revision: dump.Revision, Found: found, Value: value, Detail: "final read"},
		Invoked:  history.Never,
		Returned: history.Never,
	}
}

// check runs the search, and returns a finding if it fails.
func (s *itemSearch) check(item itemCalls) (Finding, bool) {
	if len(s.unknown) > MaxUnknown {
		return Finding{Rule: "items", Undecided: true, Text: fmt.Sprintf(
			"cannot check item %s: %d writes have an unknown outcome, and the limit is %d", item.item, len(s.unknown), MaxUnknown)}, true
	}
	if s.holds(position{}) {
		return Finding{}, false
	}
	finding := Finding{Rule: "items", Text: fmt.Sprintf("no order of the writes to %s explains its reads and rejections; the last call is the first that does not fit", item.item)}
	for _, unknown := range s.unknown {
		finding.Calls = append(finding.Calls, unknown.call)
	}
	for _, fact := range s.steps[:s.furthest+1] {
		finding.Calls = append(finding.Calls, fact.call)
	}
	return finding, true
}

// Lasting returns the calls on items that never expire, for [Items], which does not model expiry.
// It omits rejections that may concern another item, such as a lock.
func Lasting(calls []history.Call) []history.Call {
	ends := expiringItems(calls)
	var lasting []history.Call
	for _, call := range calls {
		if !ends[call.Item] && (call.Kind != history.Fail || !call.Depends()) {
			lasting = append(lasting, call)
		}
	}
	return lasting
}
