package harness

import (
	"strings"

	"example.com/gstate/jepsen-like/history"
	"example.com/gstate/jepsen-like/nemesis"
)

// tally counts the events in a part of a run.
type tally struct {
	// invoked counts the writes that started. The others count completed writes by outcome.
	invoked, acknowledged, rejected, unknown int
	// reads counts the reads that were served.
	reads int
	// made counts the faults by name, hits those with an observed effect, and leaders those that
	// hit a leader.
	made, hits, leaders map[string]int
	// faults are all events of the nemesis.
	faults []history.Event
}

func tallyOf(events []history.Event) tally {
	t := tally{made: map[string]int{}, hits: map[string]int{}, leaders: map[string]int{}}
	for _, event := range events {
		switch {
		case event.Process == history.Nemesis:
			t.addFault(event)
		case event.Process < 0:
		case event.Function.Writes():
			t.addWrite(event.Kind)
		case event.Kind == history.OK:
			t.reads++
		}
	}
	return t
}

func (t *tally) addWrite(kind history.Kind) {
	switch kind {
	case history.Invoke:
		t.invoked++
	case history.OK:
		t.acknowledged++
	case history.Fail:
		t.rejected++
	case history.Info:
		t.unknown++
	}
}

func (t *tally) addFault(event history.Event) {
	t.faults = append(t.faults, event)
	name, isEnd := strings.CutSuffix(string(event.Function), nemesis.EndSuffix)
	switch {
	case name == nemesis.HealName:
	case isEnd:
		if event.Detail != "" {
			t.hits[name]++
		}
	default:
		t.made[name]++
		if nemesis.HitLeader(event.Detail) {
			t.leaders[name]++
		}
	}
}

func sum(count map[string]int) int {
	n := 0
	for _, c := range count {
		n += c
	}
	return n
}

// rejection is an error code that a workload received.
type rejection struct{ workload, code string }

// rejections counts the error codes of failed and indeterminate operations.
func rejections(calls []history.Call) map[rejection]int {
	met := map[rejection]int{}
	for _, call := range calls {
		if call.Kind != history.OK && call.Code != "" {
			met[rejection{call.Workload, call.Code}]++
		}
	}
	return met
}
