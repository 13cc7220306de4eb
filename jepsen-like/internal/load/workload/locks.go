package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/check/checker"
	"example.com/gstate/jepsen-like/internal/check/history"
	"example.com/gstate/jepsen-like/internal/load/mix"
)

const (
	// locksInUse is small, so that the locks are always contended.
	locksInUse = 3
	// The last ephemeralLocks locks are ephemeral, as in a leader election. The others have a
	// lease.
	ephemeralLocks = 1
	// lockTTL is short, so that some holders lose the lock before they release it.
	lockTTL = 400 * time.Millisecond
	// formerHolders is the number of former holders that keep writing, like a process that was
	// paused without noticing.
	formerHolders = 3
	// A guarded item is replaced after guardedCalls operations or guardedUnknown unknown outcomes,
	// before its history becomes long or ambiguous.
	guardedCalls   = 200
	guardedUnknown = 3
)

// Locks acquires locks by inserting items, and sends fenced writes as current and former holders.
// Create one with NewLocks.
type Locks struct {
	mu struct {
		sync.Mutex
		locks [locksInUse]*guard
		// byItem indexes the locks by their items.
		byItem map[string]*guard
	}
}

// guard is a lock and the item that it guards.
type guard struct {
	lock string
	// ephemeral is set if the lock is tied to a node's session.
	ephemeral bool
	// taken is set if a client may hold the lock.
	taken bool
	// tokens are the tokens of the former holders and the current one, newest last.
	tokens []uint64
	// generation is part of the guarded item's name. calls counts its operations, and unknown those
	// with an unknown outcome.
	generation, calls, unknown int
}

// NewLocks returns the workload.
func NewLocks() *Locks {
	w := new(Locks)
	w.mu.byItem = map[string]*guard{}
	for i := range w.mu.locks {
		g := &guard{lock: fmt.Sprintf("locks/l%d", i), ephemeral: i >= locksInUse-ephemeralLocks}
		w.mu.locks[i], w.mu.byItem[g.lock] = g, g
	}
	return w
}

func (w *Locks) Name() string { return "locks" }

// Needs returns the codes that a client without the lock gets: it is held, it changed hands, or it
// is free.
func (w *Locks) Needs() []string {
	return []string{history.Exists, history.Conflict, history.NotFound}
}

// Next returns an attempt to acquire a lock, or an operation of a holder.
func (w *Locks) Next(random *rand.Rand, node string) history.Request {
	return w.nextIn(0, random, node)
}

func (w *Locks) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	g := w.mu.locks[subset.Pick(random, "lock", locksInUse)]
	request := history.Request{Workload: w.Name(), Node: node, Item: g.lock}
	call := subset.Choose(random, "call", 35, 35, 10, 10, 10)
	if len(g.tokens) == 0 || call == 0 {
		request.Function = history.Insert
		g.last(&request)
		return request
	}
	request.Held, request.Token = g.lock, g.tokens[len(g.tokens)-1]
	switch call {
	case 1:
		request.Function, request.Item = history.Put, g.use()
		if random.IntN(3) == 0 {
			request.Token = g.tokens[random.IntN(len(g.tokens))]
		}
	case 2:
		request.Function = history.Update
		g.last(&request)
	case 3:
		request.Function = history.Remove
	default:
		request = history.Request{Workload: w.Name(), Node: node, Item: g.use(), Function: history.Get, Linearizable: true}
	}
	return request
}

// Tidy removes an ephemeral lock, whose node would otherwise keep sending keep-alives.
func (w *Locks) Tidy(node string) (history.Request, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, g := range w.mu.locks {
		if g.ephemeral && g.taken {
			return history.Request{Workload: w.Name(), Node: node, Item: g.lock, Function: history.Remove}, true
		}
	}
	return history.Request{}, false
}

// last sets the lock's lifetime in a request.
func (g *guard) last(request *history.Request) {
	if g.ephemeral {
		request.Ephemeral = sessionTimeout
	} else {
		request.TTL = lockTTL
	}
}

// use returns the guarded item for one more operation.
func (g *guard) use() string {
	if g.calls++; g.calls > guardedCalls || g.unknown >= guardedUnknown {
		g.generation, g.calls, g.unknown = g.generation+1, 1, 0
	}
	return g.guarded()
}

func (g *guard) guarded() string { return fmt.Sprintf("%s-guarded%d", g.lock, g.generation) }

// Run performs the operation and tracks the lock's holder.
func (w *Locks) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	switch g := w.mu.byItem[request.Item]; {
	case g == nil:
	case request.Function == history.Insert && kind != history.Fail:
		g.taken = true
	case request.Function == history.Remove && kind == history.OK || answer.Code == history.NotFound:
		g.taken = false
	}
	switch {
	case request.Function == history.Insert && kind == history.OK:
		g := w.mu.byItem[request.Item]
		g.tokens = append(g.tokens[max(0, len(g.tokens)-formerHolders):], answer.Revision)
	case request.Function == history.Put && kind == history.Info && request.Item == w.mu.byItem[request.Held].guarded():
		w.mu.byItem[request.Held].unknown++
	}
	return kind, answer
}

// Check runs the item checker on the items that cannot expire.
func (w *Locks) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Items(checker.Lasting(calls), dumps)
}

// Judge reports locks with two holders, and writes that fencing should have rejected.
func (w *Locks) Judge(events []history.Event, _, own []history.Call) []checker.Finding {
	return checker.Locks(events, own)
}
