package sim

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"sort"
	"strings"
	"time"

	"github.com/anishathalye/porcupine"
)

// kind is what an operation does to a register.
type kind int

const (
	reading kind = iota
	setting
	inserting
	updating
	removing
	unmodified
	equals
)

var kindNames = []string{"read", "set", "insert", "update", "remove", "unmodified", "equals"}

// input is an operation on a register. The last two kinds set the value if it equals old.
type input struct {
	name       string
	kind       kind
	value, old int
}

// result is the outcome of an operation.
type result int

const (
	applied result = iota
	conflict
	missing
	exists
	// unknownOutcome is an unknown outcome.
	unknownOutcome
	// notApplied means that the write was not applied and never will be.
	notApplied
)

var resultNames = []string{"ok", "conflict", "not found", "exists", "unknown", "not applied"}

// output is the result, and for a read the value.
type output struct {
	result result
	value  int
}

// apply returns the expected result of an operation on a register with the given value (0 for
// none), and the next value.
func (in input) apply(value int) (result, int) {
	switch {
	case in.kind == reading:
		return applied, value
	case in.kind == setting || in.kind == inserting && value == 0:
		return applied, in.value
	case in.kind == inserting:
		return exists, value
	case value == 0:
		return missing, value
	case in.kind == removing || in.kind == updating || value == in.old:
		return applied, in.value
	}
	return conflict, value
}

// model is one register. An indeterminate operation never returns, so one that was not applied can
// be ordered last.
var model = porcupine.Model{
	Init: func() any { return 0 },
	Step: func(state, in, out any) (bool, any) {
		got := out.(output)
		result, value := in.(input).apply(state.(int))
		read := in.(input).kind == reading
		ok := got.result == unknownOutcome || got.result == result && (!read || got.value == value)
		return ok, value
	},
}

// check checks that each register is linearizable.
func (r *registers) check() (findings []string, done int) {
	byName := map[string][]porcupine.Operation{}
	for _, op := range r.history {
		name := op.Input.(input).name
		byName[name] = append(byName[name], op)
		if op.Output.(output).result != unknownOutcome {
			done++
		}
	}
	for i := range r.names {
		name := fmt.Sprint("r", i+1)
		if verdict := decide(byName[name]); verdict != porcupine.Ok {
			findings = append(findings, fmt.Sprintf("register %s is not linearizable, or the search timed out (Porcupine: %s): %s", name, verdict, show(byName[name])))
		}
	}
	return findings, done
}

// decide searches for a linearization. A timeout must not count as a pass.
func decide(history []porcupine.Operation) porcupine.CheckResult {
	return porcupine.CheckOperationsTimeout(model, history, 30*time.Second)
}

// shownMax is the number of operations shown. The last is the first that cannot be linearized.
const shownMax = 15

// show formats the end of the shortest prefix that is not linearizable.
func show(history []porcupine.Operation) string {
	slices.SortFunc(history, func(a, b porcupine.Operation) int { return cmp.Compare(a.Call, b.Call) })
	last := history[len(history)-1]
	instant := sort.Search(int(last.Call), func(at int) bool {
		return decide(until(history, int64(at))) != porcupine.Ok
	})
	history = until(history, int64(instant))
	var text strings.Builder
	for _, op := range history[max(0, len(history)-shownMax):] {
		in, out := op.Input.(input), op.Output.(output)
		fmt.Fprintf(&text, "\n\t[%d-%d] client %d: %s %d (was %d) -> %s %d", op.Call, op.Return,
			op.ClientId, kindNames[in.kind], in.value, in.old, resultNames[out.result], out.value)
	}
	return text.String()
}

// until returns the history up to an instant, with pending operations as indeterminate. Every such
// prefix of a linearizable history is linearizable.
func until(history []porcupine.Operation, instant int64) []porcupine.Operation {
	var past []porcupine.Operation
	for _, op := range history {
		if op.Call > instant {
			break
		}
		if op.Return > instant {
			op.Return, op.Output = math.MaxInt64, output{result: unknownOutcome}
		}
		past = append(past, op)
	}
	return past
}
