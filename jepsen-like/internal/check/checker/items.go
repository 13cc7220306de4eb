package checker

import (
	"cmp"
	"fmt"
	"slices"

	"example.com/gstate/jepsen-like/internal/check/history"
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
		Function: history.Get, Node: dump.Node, Item: item,
		Revision: dump.Revision, Found: found, Value: value, Detail: "final read",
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
	finding := Finding{Rule: "items", Text: fmt.Sprintf(
		"the history of %s is not linearizable: no order of its writes explains the response to the last call listed", item.item)}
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

// itemSearch looks for a sequential history that explains all calls on one item.
type itemSearch struct {
	// steps are the facts in their fixed order.
	steps []step
	// unknown are the indeterminate writes, which may be placed between the steps or omitted.
	unknown []unknownWrite
	// known holds the positions that have already failed.
	known map[position]bool
	// furthest is the last step that any attempt reached, which is the step that none could
	// explain.
	furthest int
}

// unknownWrite is a write that was applied at some revision above floor, or not at all.
type unknownWrite struct {
	call  history.Call
	floor uint64
}

// position is a point in the search: the next step, the set of indeterminate writes used, and the
// item's state.
type position struct {
	step int
	used uint64
	item state
}

// holds reports whether the remaining steps can be explained from at. The recursion depth is the
// number of steps plus indeterminate writes.
func (s *itemSearch) holds(at position) bool {
	if at.step == len(s.steps) {
		return true
	}
	if s.known[at] {
		return false
	}
	s.known[at] = true
	s.furthest = max(s.furthest, at.step)
	fact := s.steps[at.step]
	if next, ok := at.item.follow(fact); ok && s.holds(position{at.step + 1, at.used, next}) {
		return true
	}
	// Try each indeterminate write that can have been applied just before the fact.
	last := fact.revision
	if fact.write {
		last--
	}
	for i, write := range s.unknown {
		first := max(write.floor, at.item.after) + 1
		next, ok := at.item.apply(write.call.Request, first, last)
		if ok && first <= last && at.used&(1<<i) == 0 && s.holds(position{at.step, at.used | 1<<i, next}) {
			return true
		}
	}
	return false
}

// state is what is known about an item at one point of its history.
type state struct {
	present bool
	// value is the number of the write that the item holds, if it is present.
	value int64
	// low and high bound the item's newest revision, if it is present. They are equal unless the
	// last write's revision is unknown.
	low, high uint64
	// after is a lower bound on the last write's revision. The next write's revision is greater.
	after uint64
}

// follow returns the state after the fact, or false if the fact is impossible in s.
func (s state) follow(fact step) (state, bool) {
	switch {
	case fact.write:
		return s.apply(fact.call.Request, fact.revision, fact.revision)
	case fact.call.Kind == history.Fail:
		return s.refuse(fact.call)
	}
	return s.show(fact.call.Answer)
}

// apply returns the state after a write at a revision in [first, last], or false if s would reject
// the write.
func (s state) apply(write history.Request, first, last uint64) (state, bool) {
	switch {
	case write.Function == history.Insert && s.present,
		write.Function == history.Update && !s.present,
		write.Function == history.Remove && !s.present,
		write.IfMatch > 0 && !s.present,
		write.IfMatch > 0 && s.low > write.IfMatch:
		return s, false
	case write.Function == history.Remove:
		return state{after: first}, true
	}
	return state{present: true, value: write.Number, low: first, high: last, after: first}, true
}

// refuse returns the state after a rejection, or false if s would not reject the write with that
// code. A conflict names the item's newest revision, so it is ordered right after that change.
func (s state) refuse(call history.Call) (state, bool) {
	switch {
	case call.Code == history.NotFound:
		return s, !s.present
	case call.Code == history.Exists || !s.present:
		return s, s.present
	}
	return s.narrow(call.Revision)
}

// show returns the state after a read, or false if the read contradicts s. A response without
// Modified does not constrain the revision.
func (s state) show(answer history.Answer) (state, bool) {
	switch {
	case !answer.Found || !s.present:
		return s, answer.Found == s.present
	case answer.Value != s.value:
		return s, false
	case answer.Modified == 0:
		return s, true
	}
	return s.narrow(answer.Modified)
}

// narrow fixes the item's newest revision, and returns false if it is outside the bounds.
func (s state) narrow(revision uint64) (state, bool) {
	s.low, s.high = max(s.low, revision), min(s.high, revision)
	s.after = max(s.after, s.low)
	return s, s.low <= s.high
}
