package logqueue

import (
	"context"
	"time"
)

const (
	// flushStep is the length of each of the two steps of Flush. A write that takes this long counts as blocked.
	flushStep = time.Second
	// minFlushStep gives the last lines a chance when a deadline is about to pass.
	minFlushStep = 50 * time.Millisecond
	// defaultFlushTimeout bounds FlushContext without a deadline. A full queue could otherwise take hours.
	defaultFlushTimeout = 30 * time.Second
)

// Flush waits until the lines that are queued now have been written. If that takes more than 1 s, it drops
// all but the newest lines and waits for 1 s more. It does not wait for a write that has been blocked for 1 s, or for a
// backlog that an earlier call gave up on. The queue remains usable.
func (q *Queue) Flush() { q.flush(flushStep) }

// FlushContext is like Flush, but drops nothing while the log makes progress and there is time. The two steps of
// Flush begin when ctx is canceled, or so that they end by its deadline. The default deadline is in 30 s.
// A deadline that has already passed counts as a cancellation, because dropping lines can no longer meet it.
func (q *Queue) FlushContext(ctx context.Context) {
	if ctx.Err() != nil {
		q.Flush()
		return
	}
	deadline, ok := ctx.Deadline()
	if !ok {
		deadline = time.Now().Add(defaultFlushTimeout)
	}
	step := min(max(time.Until(deadline)/2, minFlushStep), flushStep)
	ctx, cancel := context.WithDeadline(ctx, deadline.Add(-2*step))
	defer cancel()
	for newest, _, moving := q.progress(); moving; _, _, moving = q.progress() {
		select {
		case <-newest.done:
			return
		case <-ctx.Done():
			q.flush(step)
			return
		case <-time.After(flushStep):
		}
	}
}

// progress returns the newest line and the number of lines written so far. moving is false if there is
// nothing to wait for: the queue is empty, blocked or abandoned.
func (q *Queue) progress() (newest *line, written int, moving bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.newest, q.written, q.newest != nil && !q.abandoned && time.Since(q.since) < flushStep
}

// flush measures the log's speed for one step, and keeps the newest lines that fit in a second step.
func (q *Queue) flush(step time.Duration) {
	newest, written, moving := q.progress()
	if !moving || await(newest.done, step) {
		return
	}
	q.mu.Lock()
	written = q.written - written
	if written > 0 {
		q.trimLocked(written * 3 / 4) // the rest of the time is for the current write and the report
	}
	q.mu.Unlock()
	if written > 0 && await(newest.done, step) || step < flushStep { // after short steps, a later call may succeed
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.abandoned = q.newest != nil
}
