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
	return w.nextIn(0, random, node)
}

func (w *Sessions) nextIn(subset mix.Subset, random *rand.Rand, node string) history.Request {
	w.mu.Lock()
	defer w.mu.Unlock()
	s := w.takeLocked(random, node)
	s.moved = s.moved || s.node != node
	s.node = node
	request := history.Request{Workload: w.Name(), Node: node, Item: s.item, Function: history.Get}
	switch call := subset.Choose(random, "call", 1, 3, 6); {
	case s.calls == 0 || call == 0:
		request.Function = history.Insert
	case s.moved:
		request.AtLeast = s.seen
	case call == 1:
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
