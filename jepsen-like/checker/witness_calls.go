package checker

import (
	"iter"
	"reflect"
	"slices"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/model"
)

// settled returns the calls with each indeterminate write resolved by its outcome lookup, if it has
// one.
func settled(calls []history.Call) []history.Call {
	reported := map[int64]history.Call{}
	for _, call := range calls {
		if call.Function == history.Outcome && (call.Kind == history.OK || call.Code == history.GivenUp) {
			reported[call.Of] = call
		}
	}
	calls = slices.Clone(calls)
	for i, call := range calls {
		if outcome, asked := reported[call.Number]; asked {
			calls[i].Kind, calls[i].Answer, calls[i].Returned = outcome.Kind, outcome.Answer, outcome.Returned
		}
	}
	return calls
}

// claim records the acknowledged writes, including those resolved by a lookup. Their revisions must
// be unique and above their floors.
func (w *witness) claim(calls []history.Call) {
	known := floors(calls)
	for _, call := range settled(calls) {
		if call.Kind != history.OK || !call.Function.Writes() {
			continue
		}
		other, taken := w.claims[call.Revision]
		switch floor := known[call.Number]; {
		case taken:
			w.report(call.Revision, "two writes were acknowledged with this revision; the other is write #%d", other.Number, call)
		case call.Revision <= floor.revision:
			w.report(call.Revision, "real-time order violated: a write was acknowledged with this revision, want more than %d, "+
				"which was returned before it was invoked", floor.revision, call)
		}
		w.claims[call.Revision] = call
	}
}

// expiringItems returns the items to which some write gave a lifetime.
func expiringItems(calls []history.Call) map[string]bool {
	items := map[string]bool{}
	for _, call := range calls {
		if call.Ends() || call.While != "" {
			items[call.Item] = true
		}
	}
	return items
}

// shownAt returns the reads, backups, restores and decided rejections by the revision that they
// observed.
func shownAt(calls []history.Call) map[uint64][]history.Call {
	shown := map[uint64][]history.Call{}
	for _, call := range calls {
		read := call.Kind == history.OK && (call.Function == history.Get || call.Function == history.Backup)
		restore := call.Kind == history.OK && call.Function == history.Restore
		refusal := call.Kind == history.Fail && call.Decided() && call.Function.Writes()
		if call.Revision > 0 && (read || restore || refusal) {
			shown[call.Revision] = append(shown[call.Revision], call)
		}
	}
	return shown
}

// indeterminates holds the writes with an unknown outcome, under each item that they touch.
type indeterminates map[string][]*indeterminate

type indeterminate struct {
	call history.Call
	// floor is a revision that existed before the write was invoked.
	floor uint64
	// matched is set once the write has been matched with a revision.
	matched bool
}

func indeterminatesOf(calls []history.Call) indeterminates {
	all, known := indeterminates{}, floors(calls)
	for _, call := range settled(calls) {
		if call.Kind != history.Info || !call.Function.Writes() {
			continue
		}
		one := &indeterminate{call: call, floor: known[call.Number].revision}
		for _, item := range touched(call.Request) {
			all[item] = append(all[item], one)
		}
	}
	return all
}

// touched returns the items that a write may change.
func touched(request history.Request) []string {
	if request.Function != history.Transact {
		return []string{request.Item}
	}
	var items []string
	for _, clause := range request.Then {
		items = append(items, clause.Item)
	}
	return items
}

// match matches a revision's changes with an indeterminate write that is not matched yet. It
// prefers an exact match to a write whose effect the model cannot compute, because another revision
// may need that write.
func (s indeterminates) match(revision uint64, reported model.Leaves, effectOf func(history.Call) (model.Leaves, bool)) bool {
	var doubtful *indeterminate
	for one := range s.near(reported) {
		if one.matched || one.floor >= revision {
			continue
		}
		effect, known := effectOf(one.call)
		if known && reflect.DeepEqual(effect, reported) {
			one.matched = true
			return true
		}
		if !known && doubtful == nil {
			doubtful = one
		}
	}
	if doubtful != nil {
		doubtful.matched = true
	}
	return doubtful != nil
}

// near yields the indeterminate writes that may have touched one of the leaves.
func (s indeterminates) near(reported model.Leaves) iter.Seq[*indeterminate] {
	return func(yield func(*indeterminate) bool) {
		for _, leaf := range sortedKeys(reported) {
			for item := leaf; ; item = parent(item) {
				for _, one := range s[item] {
					if !yield(one) {
						return
					}
				}
				if item == "" {
					break
				}
			}
		}
	}
}
