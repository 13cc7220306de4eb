package turns

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/tree"
)

// Queues holds the calls of one node that wait for a turn.
type Queues struct {
	env       component.Env
	contended *Contended
	outbox    *outbox.Outbox
	// requests counts the calls of acquire in progress.
	requests atomic.Int32

	// mu guards byKey, each queue, and the fields of a Call that say so.
	mu sync.Mutex
	// byKey has, for each key that calls wait for, the queue of the latest of them.
	byKey map[string]*keyEntry
}

type keyEntry struct {
	queue *queue
	calls int
}

// queue holds calls whose keys overlap. While one of them waits, at least one turn is in progress.
type queue struct {
	// calls lists each *Call, oldest first. A call keeps its place across its attempts.
	calls list.List
	// busy has the keys of the turns in progress, no two of which have a key in common.
	busy keySet
	// sharing reports that one of those is the shared turn of the quick calls.
	sharing bool
	// limit is the most writes of the next turn. failures counts the consecutive turns in which most writes failed.
	limit, failures int
}

// NewQueues returns empty queues that send their writes through out.
func NewQueues(env component.Env, contended *Contended, out *outbox.Outbox) *Queues {
	return &Queues{env: env, contended: contended, outbox: out, byKey: map[string]*keyEntry{}}
}

// Call is one transaction's place in the queues. Only that transaction's goroutine may use it.
type Call struct {
	queues *Queues
	slots  chan *Slot
	// slot is that of the current attempt, or nil.
	slot *Slot

	// Queues.mu guards the remaining fields.
	queue *queue
	place *list.Element
	names []string
	keys  []tree.Path
	// waiting reports that the call is blocked in Await, and attempt is the argument of that.
	waiting bool
	attempt Attempt
}

// NewCall returns a call that has no keys yet. The caller must call Leave.
func (q *Queues) NewCall() *Call { return &Call{queues: q, slots: make(chan *Slot, 1)} }

// Await ends the previous attempt, and blocks until the call may make the next one. It adds the contended keys
// of the given paths to the call's keys. The call gets a slot that admits the attempt.
//
// Await returns nil if ctx is done, or if there is no turn to wait for because no key is contended, no
// leader is known or the node is closing.
func (c *Call) Await(ctx context.Context, paths []tree.Path, attempt Attempt) *Slot {
	queued := c.enter(paths, attempt)
	if c.endAttempt(true); !queued {
		return nil
	}
	select {
	case c.slot = <-c.slots:
	case <-ctx.Done():
		c.Leave()
	}
	return c.slot
}

func (c *Call) enter(paths []tree.Path, attempt Attempt) bool {
	q := c.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	known := len(c.names)
	for _, path := range paths {
		if key, found := q.contended.Find(path); found && len(c.keys) < maxKeys && !slices.ContainsFunc(c.keys, key.Equal) {
			c.keys, c.names = append(c.keys, key), append(c.names, key.String())
		}
	}
	if len(c.names) == 0 {
		return false
	}
	if c.queue == nil {
		c.queue = q.queueOf(c.names)
		c.place = c.queue.calls.PushBack(c)
	}
	for _, name := range c.names[known:] {
		if q.byKey[name] == nil {
			q.byKey[name] = new(keyEntry)
		}
		q.byKey[name].queue = c.queue
		q.byKey[name].calls++
	}
	c.waiting, c.attempt = true, attempt
	if c.queue.canStart(c) {
		q.startTurns(c.queue)
	}
	return true
}

// queueOf returns the longest queue of the keys, or a new queue. Each queue gets its own turns, so calls with
// overlapping keys must gather in one to get equal shares. Until they have, the arbiter orders their turns.
func (q *Queues) queueOf(names []string) (longest *queue) {
	for _, name := range names {
		if entry := q.byKey[name]; entry != nil && (longest == nil || entry.queue.calls.Len() > longest.calls.Len()) {
			longest = entry.queue
		}
	}
	if longest == nil {
		return &queue{busy: keySet{}, limit: maxCalls}
	}
	return longest
}

// Leave ends the current attempt and gives up the call's place. It does not block, and may be called repeatedly.
func (c *Call) Leave() {
	q := c.queues
	q.mu.Lock()
	defer q.mu.Unlock()
	if c.queue != nil {
		c.queue.calls.Remove(c.place)
	}
	for _, name := range c.names {
		if q.byKey[name].calls--; q.byKey[name].calls == 0 {
			delete(q.byKey, name)
		}
	}
	c.queue, c.names, c.keys, c.waiting = nil, nil, nil, false
	select {
	case c.slot = <-c.slots: // it was offered as the context ended
	default:
	}
	c.endAttempt(false)
}

func (c *Call) endAttempt(retries bool) {
	if s := c.slot; s != nil {
		s.Pass()
		s.retried <- retries
		c.slot = nil
	}
}

// offer wakes a waiting call. The caller must hold Queues.mu.
func (c *Call) offer(s *Slot) {
	c.waiting = false
	c.slots <- s
}
