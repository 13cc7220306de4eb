package workload

import (
	"context"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// counters is small, so that all clients contend.
	counters = 3
	// One increment in shortTimeoutEvery has the timeout shortTimeout. Its outcome is often unknown
	// although it is applied.
	shortTimeoutEvery = 5
	shortTimeout      = time.Millisecond
	// One increment in keyedEvery has an idempotency key.
	keyedEvery = 3
	// countsInTen is how many of ten operations are reads.
	countsInTen = 2
	// maxLookups limits the queued outcome lookups. Further outcomes stay unknown.
	maxLookups = 100
)

// Counters increments a few counters. It repeats the increments that have an idempotency key, and looks
// up the unknown outcomes of the others. Create one with NewCounters.
type Counters struct {
	repeater repeater
	mu       struct {
		sync.Mutex
		// open are the queued lookups of indeterminate increments.
		open []history.Request
	}
}

// NewCounters returns the workload.
func NewCounters() *Counters { return new(Counters) }

func (w *Counters) Name() string { return "counters" }

// Needs returns the code of an increment whose outcome can be looked up.
func (w *Counters) Needs() []string { return []string{history.OutcomeUnknown} }

// Next returns a queued lookup if there is one, and otherwise a read or an increment.
func (w *Counters) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Counters) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.mu.open) > 0 {
		request := w.mu.open[0]
		w.mu.open = w.mu.open[1:]
		request.Node = node
		return request
	}
	request := history.Request{Workload: w.Name(), Node: node, Item: fmt.Sprintf("counters/c%d", 1+subset.Pick(random, "counter", counters))}
	if subset.Choose(random, "read", countsInTen, 10-countsInTen) == 0 {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	request.Function = history.Transact
	request.Then = []history.Clause{{Function: history.Add, Item: request.Item, Value: json.RawMessage("1")}}
	if random.IntN(shortTimeoutEvery) == 0 {
		request.Timeout = shortTimeout
	}
	request.Keyed = subset.Choose(random, "keyed", 1, keyedEvery-1) == 0
	return request
}

// Run performs the operation. It retries a failed lookup, unless the cluster no longer knows the
// write.
func (w *Counters) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := w.repeater.do(ctx, client, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch {
	case len(w.mu.open) >= maxLookups:
	case kind == history.Info && answer.WriteID != "":
		w.mu.open = append(w.mu.open, history.Request{Workload: w.Name(), Function: history.Outcome, Item: request.Item, Write: answer.WriteID, Of: request.Number})
	case request.Function == history.Outcome && kind == history.Fail && answer.Code != history.GivenUp && answer.Code != history.OutcomeUnknown:
		w.mu.open = append(w.mu.open, request)
	}
	return kind, answer
}

// Check reports increments that were lost or applied twice.
func (w *Counters) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Counters(calls, dumps)
}
