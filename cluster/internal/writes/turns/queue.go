package turns

import (
	"container/list"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/shared/lifecycle"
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

// queue holds calls whose keys overlap. A goroutine runs its turns for as long as a call waits.
type queue struct {
	// calls lists each *Call, oldest first. A call keeps its place across its attempts.
	calls   list.List
	running bool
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
	if own := c.queue; !own.running {
		own.running = q.env.Tasks.Go(func(ctx context.Context) { q.run(ctx, own) })
	}
	c.waiting, c.attempt = c.queue.running, attempt
	return c.waiting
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
		return new(queue)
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

// run takes turns for a queue until no call waits.
func (q *Queues) run(ctx context.Context, own *queue) {
	limit, failures := maxCalls, 0
	for {
		leader, _, _ := q.env.Leaders.Current()
		keys := q.wantedKeys(own, leader == "" || ctx.Err() != nil)
		if len(keys) == 0 {
			return
		}
		sent, failed := q.takeTurn(ctx, own, keys, q.acquire(ctx, leader, keys), limit)
		if 2*failed <= sent {
			limit, failures = min(2*limit, maxCalls), 0
			continue
		}
		// Some writer takes no turns. Shorter turns waste less work on it.
		limit = max(sent/2, 1)
		lifecycle.Sleep(ctx, Backoff(failures))
		failures++
	}
}

// wantedKeys returns the keys of the oldest waiting calls. If dismiss is set, it lets all calls proceed without
// a turn instead. When it returns no keys, the queue's goroutine must end.
func (q *Queues) wantedKeys(own *queue, dismiss bool) (keys []tree.Path) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for place := own.calls.Front(); place != nil && len(keys) < maxKeys; place = place.Next() {
		switch c := place.Value.(*Call); {
		case !c.waiting:
		case dismiss:
			c.offer(nil)
		default:
			for _, key := range c.keys {
				if len(keys) < maxKeys && !slices.ContainsFunc(keys, key.Equal) {
					keys = append(keys, key)
				}
			}
		}
	}
	own.running = len(keys) > 0
	return keys
}

// offer wakes a waiting call. The caller must hold Queues.mu.
func (c *Call) offer(s *Slot) {
	c.waiting = false
	c.slots <- s
}
