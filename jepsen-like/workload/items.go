package workload

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"

	"example.com/gstate/jepsen-like/checker"
	"example.com/gstate/jepsen-like/history"
)

const (
	// One insert in duplicateEvery is a deliberate duplicate.
	duplicateEvery = 10
	// rememberedInserts is the number of acknowledged inserts kept for duplicates. It is enough to
	// reach back over several faults.
	rememberedInserts = 1000
	// setSize is the number of items per set. One operation in readSetEvery reads the whole current
	// set.
	setSize      = 300
	readSetEvery = 40
)

// Inserts inserts unique items through all nodes, and sometimes inserts an existing one again.
// Create one with NewInserts.
type Inserts struct {
	mu struct {
		sync.Mutex
		// made counts the items so far, and names the next one.
		made int
		// kept holds the newest acknowledged items, and acknowledged counts all.
		kept         []string
		acknowledged int
	}
}

// NewInserts returns the workload.
func NewInserts() *Inserts { return new(Inserts) }

func (w *Inserts) Name() string { return "inserts" }

// Needs returns the code for a duplicate.
func (w *Inserts) Needs() []string { return []string{history.Exists} }

// Next returns an insert of a new or an acknowledged item, or a read of the current set.
func (w *Inserts) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	request := history.Request{Workload: w.Name(), Function: history.Insert, Node: node}
	if random.IntN(readSetEvery) == 0 {
		request.Function, request.Item, request.Linearizable = history.Get, w.setLocked(), true
		return request
	}
	if len(w.mu.kept) > 0 && random.IntN(duplicateEvery) == 0 {
		request.Item = w.mu.kept[random.IntN(len(w.mu.kept))]
		return request
	}
	request.Item = fmt.Sprintf("%s/s%d", w.setLocked(), w.mu.made)
	w.mu.made++
	return request
}

// setLocked returns the set for new items. Sets are small to keep reads cheap.
func (w *Inserts) setLocked() string { return fmt.Sprintf("set%d", w.mu.made/setSize) }

// Run performs the insert and remembers the item if it was acknowledged.
func (w *Inserts) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	if kind == history.OK && request.Function == history.Insert {
		w.mu.Lock()
		defer w.mu.Unlock()
		if len(w.mu.kept) < rememberedInserts {
			w.mu.kept = append(w.mu.kept, request.Item)
		} else {
			w.mu.kept[w.mu.acknowledged%rememberedInserts] = request.Item // replaces the oldest
		}
		w.mu.acknowledged++
	}
	return kind, answer
}

// Check reports lost, duplicated and unexpected items, and incomplete reads of sets.
func (w *Inserts) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	_, findings := checker.Set(calls, dumps)
	inserts := slices.DeleteFunc(slices.Clone(calls), func(c history.Call) bool { return c.Function != history.Insert })
	return slices.Concat(findings, checker.Inserts(inserts, dumps), checker.Items(inserts, dumps))
}

const (
	// openRegisters is the number of registers in use. It is small, so that clients contend.
	openRegisters = 4
	// A register is replaced after registerCalls operations or registerUnknown unknown outcomes,
	// before its history becomes long or ambiguous.
	registerCalls   = 200
	registerUnknown = 3
	// readsInTen is how many of ten operations on a register are reads.
	readsInTen = 4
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
	seen           uint64
	calls, unknown int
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
	w.mu.Lock()
	defer w.mu.Unlock()
	r := w.registerLocked(random.IntN(openRegisters))
	r.calls++
	request := history.Request{Workload: w.Name(), Node: node, Item: r.item}
	switch {
	case r.seen == 0:
		request.Function = history.Insert
	case random.IntN(10) < readsInTen:
		request.Function, request.Linearizable = history.Get, true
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
		r.seen = max(r.seen, answer.Revision)
	case answer.Found, answer.Code == history.Exists:
		r.seen = max(r.seen, answer.Modified, 1)
	}
	return kind, answer
}

// Check reports lost updates and stale reads.
func (w *Registers) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return slices.Concat(checker.LostUpdates(calls), checker.Linearizable(calls), checker.Items(calls, dumps))
}

const (
	// sessionsAtOnce limits the idle sessions, over all nodes.
	sessionsAtOnce = 12
	// sessionCalls is the number of operations after which a session is replaced.
	sessionCalls = 200
	// A session moves to another node with one operation in moveEvery.
	moveEvery = 16
)

// Sessions writes through a node and reads from it locally. Sometimes a session moves to another
// node, taking along the last revision that it saw. Create one with NewSessions.
type Sessions struct {
	mu struct {
		sync.Mutex
		// free are the sessions that no client is using. byItem indexes all sessions.
		free   []*session
		byItem map[string]*session
		made   int
	}
}

// session is a client session with its own item.
type session struct {
	item, node string
	// seen is the newest revision in any response. moved is set if the session changed nodes, so
	// that its next read must wait for seen.
	seen  uint64
	moved bool
	calls int
}

// NewSessions returns the workload.
func NewSessions() *Sessions {
	w := new(Sessions)
	w.mu.byItem = map[string]*session{}
	return w
}

func (w *Sessions) Name() string { return "sessions" }

// Needs returns the code for a second insert of a session's item.
func (w *Sessions) Needs() []string { return []string{history.Exists} }

// Next returns an operation of a session that is on the node or moves to it.
func (w *Sessions) Next(random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.takeLocked(random, node)
	s.moved = s.moved || s.node != node
	s.node = node
	request := history.Request{Workload: w.Name(), Node: node, Item: s.item, Function: history.Get}
	switch draw := random.IntN(10); {
	case s.calls == 0 || draw == 0:
		request.Function = history.Insert
	case s.moved:
		request.AtLeast = s.seen
	case draw < 4:
		request.Function = history.Put
	}
	s.calls++
	return request
}

// takeLocked returns an idle session, usually one of the node, or else a new one.
func (w *Sessions) takeLocked(random *rand.Rand, node string) *session {
	at := slices.IndexFunc(w.mu.free, func(s *session) bool { return s.node == node })
	if n := len(w.mu.free); n > 0 && random.IntN(moveEvery) == 0 {
		at = random.IntN(n)
	}
	if at >= 0 {
		s := w.mu.free[at]
		w.mu.free = slices.Delete(w.mu.free, at, at+1)
		return s
	}
	w.mu.made++
	s := &session{item: fmt.Sprintf("sessions/s%d", w.mu.made), node: node}
	w.mu.byItem[s.item] = s
	return s
}

// Run performs the operation and updates its session, which ends after an unknown outcome.
func (w *Sessions) Run(ctx context.Context, client Client, request history.Request) (history.Kind, history.Answer) {
	kind, answer := client.Do(ctx, request)
	w.mu.Lock()
	defer w.mu.Unlock()
	s, ok := w.mu.byItem[request.Item]
	if !ok {
		return kind, answer
	}
	if kind == history.OK || answer.Decided() {
		s.seen = max(s.seen, answer.Revision)
	}
	if kind == history.OK && request.AtLeast > 0 {
		s.moved = false
	}
	if kind == history.Info || s.calls >= sessionCalls || len(w.mu.free) >= sessionsAtOnce {
		delete(w.mu.byItem, s.item)
	} else {
		w.mu.free = append(w.mu.free, s)
	}
	return kind, answer
}

// Check reports reads that contradict the writes.
func (w *Sessions) Check(calls []history.Call, dumps []history.Dump) []checker.Finding {
	return checker.Items(calls, dumps)
}
