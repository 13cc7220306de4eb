package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync/atomic"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	onCallItem = "oncall"
	// doctors is small, so that the last two often leave at the same time.
	doctors = 3
	// readsOfOnCallInTen is how many of ten operations read who is on call.
	readsOfOnCallInTen = 3
)

// OnCall tests for write skew. A doctor goes off call only if another one stays, which is a
// condition on items that other clients are changing. Create one with NewOnCall.
type OnCall struct {
	// drawn counts the writes. Each stores its count, so that it changes the tree.
	drawn atomic.Int64
}

// NewOnCall returns the workload.
func NewOnCall() *OnCall { return new(OnCall) }

func (w *OnCall) Name() string { return "on-call" }

// Needs returns the code for the last doctor's attempt to leave.
func (w *OnCall) Needs() []string { return []string{history.Conflict} }

// Next returns a write that puts a doctor on or off call, or a read of all doctors.
func (w *OnCall) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *OnCall) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	request := history.Request{Workload: w.Name(), Function: history.Transact, Node: node, Item: onCallItem}
	doctor, leaves := fmt.Sprint("d", random.IntN(doctors)), subset.Choose(random, "leave", 1, 2) > 0
	if subset.Choose(random, "read", readsOfOnCallInTen, 10-readsOfOnCallInTen) == 0 {
		request.Function, request.Linearizable = history.Get, true
		return request
	}
	if leaves {
		others := count(map[string]any{"$key": map[string]string{"!=": doctor}, "on": true})
		request.If = []history.Clause{{Function: history.Matches, Item: onCallItem, Query: others, Result: jsonOf(1)}}
	}
	value := jsonOf(map[string]any{"on": !leaves, "by": w.drawn.Add(1)})
	request.Then = []history.Clause{{Function: history.Set, Item: onCallItem + "/" + doctor, Value: value}}
	return request
}

// Run performs the operation.
func (w *OnCall) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	return client.Do(ctx, request)
}

// Check reports reads in which no doctor was on call.
func (w *OnCall) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.OnCall(onCallItem, calls, dumps)
}
