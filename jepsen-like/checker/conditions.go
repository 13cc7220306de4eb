package checker

import (
	"slices"

	"example.com/gstate/jepsen-like/history"
)

// StaleUpdates reports updates that were accepted although the item's deletion was acknowledged
// before they were invoked and no write can have recreated the item. A node that still sees a
// deleted item must not be able to write to it.
func StaleUpdates(calls []history.Call) []Finding {
	var findings []Finding
	for _, item := range byItem(calls) {
		for _, update := range accepted(item.calls, history.Update) {
			for _, removal := range accepted(item.calls, history.Remove) {
				if removal.Before(update) && !recreated(item.calls, removal, update) {
					findings = append(findings, Finding{
						Rule: "stale-updates", Text: "an update was accepted after its item was deleted; want a rejection",
						Calls: []history.Call{removal, update},
					})
				}
			}
		}
	}
	return findings
}

func accepted(calls []history.Call, function history.Function) []history.Call {
	var found []history.Call
	for _, call := range calls {
		if call.Kind == history.OK && call.Function == function {
			found = append(found, call)
		}
	}
	return found
}

// recreated reports whether a write may have recreated the item between the removal and the update.
// Such a write did not fail, did not complete before the removal was invoked, and was invoked
// before the update completed.
func recreated(calls []history.Call, removal, update history.Call) bool {
	return slices.ContainsFunc(calls, func(call history.Call) bool {
		makes := call.Function == history.Insert || call.Function == history.Put && call.IfMatch == 0
		return makes && call.Kind != history.Fail && !call.Before(removal) && !update.Before(call)
	})
}

// LostUpdates reports pairs of accepted writes that were conditional on the same revision of an
// item. The second overwrote the first without having seen it.
func LostUpdates(calls []history.Call) []Finding {
	type condition struct {
		item  string
		since uint64
	}
	var findings []Finding
	first := map[condition]history.Call{}
	for _, call := range calls {
		if call.Kind != history.OK || call.IfMatch == 0 || !call.Function.Writes() {
			continue
		}
		at := condition{call.Item, call.IfMatch}
		if other, taken := first[at]; taken {
			findings = append(findings, Finding{
				Rule: "lost-updates", Text: "two writes conditional on the same revision were both accepted; want at most one",
				Calls: []history.Call{other, call},
			})
		}
		first[at] = call
	}
	return findings
}
