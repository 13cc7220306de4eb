package turns

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/writes/outbox"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/tree"
)

const (
	// maxCalls and maxBytes limit the writes of a turn, so that they fit in one log entry.
	maxCalls, maxBytes = 512, propose.EntryBytes / 2
	// admitFor is how long a turn starts further calls, for which the writes of the earlier ones wait.
	admitFor = 20 * time.Millisecond
)

// takeTurn runs up to limit calls and waits for their writes. It returns how many writes were sent, and
// how many of those must be retried.
func (q *Queues) takeTurn(ctx context.Context, own *queue, keys []tree.Path, g grant, limit int) (sent, failed int) {
	calls, queued := q.eligible(own, keys)
	committed := q.env.Applied.State().Tree // not older than the tree of any of their attempts
	before := versionsOf(committed, keys)
	slots := q.runCalls(ctx, calls, committed, limit)
	// Only a key that is still read stays contended. Otherwise one conflict on a parent would make the
	// writers of its children take turns for good.
	contended := slices.DeleteFunc(keys, func(key tree.Path) bool {
		reads := func(s *Slot) bool { return slices.ContainsFunc(s.reads, key.Equal) }
		return !g.waited && queued < 2 || !slices.ContainsFunc(slots, reads)
	})
	for _, key := range contended {
		q.contended.Mark(key)
	}
	// Without a quorum the writes hang, and the other calls must get ErrNoLeader.
	waiting, cancel := context.WithTimeout(ctx, q.env.LeaderWait)
	defer cancel()
	for _, s := range slots {
		select {
		case retried := <-s.retried:
			if retried {
				failed++
			}
		case <-waiting.Done():
		}
	}
	if !before.changedIn(q.env.Applied.State().Tree) {
		q.release(ctx, g)
	} else if g.ahead { // the leader may have applied the change before it began the turn, and would wait for another
		q.env.Tasks.Go(func(ctx context.Context) { q.release(ctx, g) })
	}
	return len(slots), failed
}

// eligible returns the oldest waiting calls that need no other keys, and how many waiting calls it has examined.
func (q *Queues) eligible(own *queue, keys []tree.Path) (calls []*Call, queued int) {
	q.mu.Lock()
	defer q.mu.Unlock()
	missing := func(key tree.Path) bool { return !slices.ContainsFunc(keys, key.Equal) }
	for place := own.calls.Front(); place != nil && len(calls) < maxCalls; place = place.Next() {
		c := place.Value.(*Call)
		if !c.waiting {
			continue
		}
		queued++
		if !slices.ContainsFunc(c.keys, missing) {
			calls = append(calls, c)
		}
	}
	return calls, queued
}

// runCalls lets the calls run one at a time, sends their writes, and returns the slots of those.
func (q *Queues) runCalls(ctx context.Context, calls []*Call, committed *tree.Tree, limit int) (written []*Slot) {
	writes, current, began := q.outbox.NewGroup(), Forecast{Committed: committed, Expected: committed}, time.Now()
	defer writes.Send()
	ctx, cancel := context.WithTimeout(ctx, MaxRun)
	defer cancel()
	for _, c := range calls {
		s := q.start(c, current, writes)
		if s == nil {
			continue
		}
		select {
		case next := <-s.passed:
			if next != nil {
				current, written = current.after(s.attempt, next), append(written, s)
			}
		case <-ctx.Done():
			return written // the slow call sends its write alone
		}
		if len(written) == limit || writes.Bytes() >= maxBytes || time.Since(began) >= admitFor {
			break
		}
	}
	return written
}

// start gives a call its slot. It returns nil if the call has left or must wait for the next turn.
func (q *Queues) start(c *Call, f Forecast, writes *outbox.Group) *Slot {
	q.mu.Lock()
	defer q.mu.Unlock()
	if !c.waiting || !f.Admits(c.attempt) {
		return nil
	}
	s := &Slot{Forecast: f, attempt: c.attempt, writes: writes, passed: make(chan *tree.Tree, 1), retried: make(chan bool, 1)}
	c.offer(s)
	return s
}

// Backoff returns a random pause after the given number of earlier failures, so that one of the writers
// that race gets through. Its bound doubles from 1 ms to a few commit latencies.
func Backoff(failures int) time.Duration { return rand.N(time.Millisecond << min(failures, 4)) }
