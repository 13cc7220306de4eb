package checker

import (
	"bytes"
	"fmt"
	"slices"
	"sort"
	"time"

	"github.com/anishathalye/porcupine"

	"example.com/gstate/jepsen-like/internal/check/history"
)

// searchTime limits Porcupine's search for one item. The workload's histories take milliseconds.
const searchTime = 20 * time.Second

// Linearizable checks each register of the registers workload with Porcupine. The check is
// independent of the order that the cluster reports: it uses a revision only to identify the value
// that a conditional write expects.
func Linearizable(calls []history.Call) []Finding {
	var findings []Finding
	for _, item := range byItem(calls) {
		switch porcupine.CheckOperationsTimeout(register, operationsOf(item.calls), searchTime) {
		case porcupine.Illegal:
			finding := Finding{Rule: "linearizable", Calls: untilViolation(item.calls),
				Text: fmt.Sprintf("the history of register %s is not linearizable", item.item)}
			if len(findings) == 0 { // drawing is slow, and one is enough
				finding.Drawing = Visualize(item.calls)
			}
			findings = append(findings, finding)
		case porcupine.Unknown:
			findings = append(findings, Finding{
				Rule: "linearizable", Undecided: true,
				Text: fmt.Sprintf("cannot check register %s: Porcupine timed out after %v", item.item, searchTime),
			})
		}
	}
	return findings
}

// untilViolation cuts a history that is not linearizable at the first response that makes it so,
// and puts that call last. Calls that were pending then count as indeterminate.
func untilViolation(calls []history.Call) []history.Call {
	responses := slices.DeleteFunc(ends(calls), func(e end) bool { return e.invoked })
	until := func(last end) (past []history.Call) {
		for _, call := range calls {
			if call.Returned > last.index {
				call.Kind, call.Answer, call.Returned = history.Info, history.Answer{}, history.Never
			}
			if call.Invoked < last.index && call.Invoked != last.call.Invoked && (call.Kind != history.Info || call.Function.Writes()) {
				past = append(past, call)
			}
		}
		return append(past, *last.call)
	}
	first := sort.Search(len(responses)-1, func(i int) bool {
		return porcupine.CheckOperationsTimeout(register, operationsOf(until(responses[i])), searchTime) == porcupine.Illegal
	})
	return until(responses[first])
}

// Visualize returns Porcupine's HTML visualization of the calls on one item, with the longest
// partial linearizations.
func Visualize(calls []history.Call) []byte {
	_, info := porcupine.CheckOperationsVerbose(register, operationsOf(calls), searchTime)
	var page bytes.Buffer
	if err := porcupine.Visualize(register, info, &page); err != nil {
		return fmt.Appendf(nil, "Porcupine cannot visualize this history: %v", err)
	}
	return page.Bytes()
}

type registerInput struct {
	history.Request
	// expected is the value that was observed at the condition's revision. It is 0 if there is no
	// condition or no client observed that revision.
	expected int64
}

// register models one item. Its state is the stored number, or 0 if the item is missing. An
// indeterminate call never returns, so one that was not applied can be ordered last.
var register = porcupine.Model{
	Init: func() any { return int64(0) },
	Step: func(state, in, out any) (bool, any) {
		return try(state.(int64), in.(registerInput), out.(history.Call))
	},
	DescribeOperation: func(_, out any) string { return describe(out.(history.Call)) },
	DescribeState:     func(state any) string { return fmt.Sprint(state) },
}

// try reports whether a call's result is possible when the register has the value holds, and
// returns the next value.
func try(holds int64, in registerInput, call history.Call) (bool, any) {
	made := in.Function == history.Insert && holds == 0 ||
		(in.Function == history.Update || in.Function == history.Remove) && holds != 0 ||
		in.Function == history.Put && (in.IfMatch == 0 || in.expected == holds || in.expected == 0 && holds != 0)
	switch {
	case in.Function == history.Get:
		return call.Found == (holds != 0) && call.Value == holds, holds
	case call.Kind == history.Info && !made:
		return true, holds
	case call.Kind == history.Fail:
		return in.canReject(holds, call.Code), holds
	case in.Function == history.Remove:
		return made, int64(0)
	}
	return made, in.Number
}

// canReject reports whether the register can reject the call with code when it has the value holds.
func (in registerInput) canReject(holds int64, code string) bool {
	switch code {
	case history.NotFound:
		return holds == 0 && in.Function != history.Insert && (in.Function != history.Put || in.IfMatch != 0)
	case history.Exists:
		return holds != 0 && in.Function == history.Insert
	}
	return holds != 0 && holds != in.expected && in.IfMatch != 0
}

// operationsOf converts calls to Porcupine operations. It omits failures that the state machine did
// not decide.
func operationsOf(calls []history.Call) []porcupine.Operation {
	numbers := map[uint64]int64{} // the value that clients observed at each revision
	for _, call := range calls {
		switch {
		case call.Kind != history.OK:
		case call.Function == history.Get && call.Found:
			numbers[call.Modified] = call.Value
		case call.Function.Writes():
			numbers[call.Revision] = call.Number
		}
	}
	var operations []porcupine.Operation
	for _, call := range calls {
		if call.Kind == history.Fail && !call.Decided() {
			continue
		}
		operations = append(operations, porcupine.Operation{
			ClientId: call.Process, Call: int64(call.Invoked), Return: int64(call.Returned),
			Input:  registerInput{call.Request, numbers[call.IfMatch]},
			Output: call,
		})
	}
	return operations
}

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
