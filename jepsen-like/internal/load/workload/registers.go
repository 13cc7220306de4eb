package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// openRegisters is the number of registers in use. It is small, so that clients contend.
	openRegisters = 4
	// A register is replaced after registerCalls operations or registerUnknown unknown outcomes,
	// before its history becomes long or ambiguous.
	registerCalls   = 200
	registerUnknown = 3
	// readsInTen is how many of ten operations on a register are reads.
	readsInTen = 4
	// One write in staleEvery is deliberately stale, because a few fast clients may never collide.
	staleEvery = 10
)

// Registers reads a few items linearizably and overwrites them by compare-and-swap. Create one with
// NewRegisters.
type Registers struct {
	mu struct {
		sync.Mutex
		open [openRegisters]*register
		// byItem indexes the open registers.
		byItem map[string]*register
		made   int
	}
}

// register is one item and what the clients have seen of it.
type register struct {
	item string
	// seen is the item's newest revision in any response, or 0 if the item is not known to exist.
	// previous is the value of seen before that.
	seen, previous uint64
	calls, unknown int
}

func (r *register) observe(revision uint64) {
	if revision > r.seen {
		r.seen, r.previous = revision, r.seen
	}
}

// NewRegisters returns the workload.
func NewRegisters() *Registers {
	w := new(Registers)
	w.mu.byItem = map[string]*register{}
	return w
}

func (w *Registers) Name() string { return "registers" }

// Needs returns the code for a failed compare-and-swap.
func (w *Registers) Needs() []string { return []string{history.Conflict} }

// Next returns a read or a conditional write of a register, or the insert that creates it.
func (w *Registers) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Registers) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.registerLocked(subset.Pick(random, "register", openRegisters))
	r.calls++
	request := history.Request{Workload: w.Name(), Node: node, Item: r.item}
	switch {
	case r.seen == 0:
		request.Function = history.Insert
	case subset.Choose(random, "read", readsInTen, 10-readsInTen) == 0:
		request.Function, request.Linearizable = history.Get, true
	case r.calls%staleEvery == 0 && r.previous > 0:
		request.Function, request.IfMatch = history.Put, r.previous
	default:
		request.Function, request.IfMatch = history.Put, r.seen
	}
	return request
}

// registerLocked returns the register in a slot, replacing one that is used up.
func (w *Registers) registerLocked(place int) *register {
	old := w.mu.open[place]
	if old != nil && old.calls < registerCalls && old.unknown < registerUnknown {
		return old
	}
	if old != nil {
		delete(w.mu.byItem, old.item)
	}
	w.mu.made++
	fresh := &register{item: fmt.Sprintf("registers/r%d", w.mu.made)}
	w.mu.open[place] = fresh
	w.mu.byItem[fresh.item] = fresh
	return fresh
}

// Run performs the operation and records the revision in the response.
func (w *Registers) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch r := w.mu.byItem[request.Item]; {
	case r == nil:
	case kind == history.Info:
		r.unknown++
	case kind == history.OK && request.Function.Writes(), answer.Code == history.Conflict:
		r.observe(answer.Revision)
	case answer.Found, answer.Code == history.Exists:
		r.observe(max(answer.Modified, 1))
	}
	return kind, answer
}

// Check reports lost updates and stale reads.
func (w *Registers) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return slices.Concat(checker.LostUpdates(calls), checker.Linearizable(calls), checker.Items(calls, dumps))
}
