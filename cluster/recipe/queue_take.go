package recipe

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// Take blocks until it has claimed an available task or ctx is done. It keeps
// waiting while the cluster has no leader or the queue is paused. Finish the task with
// [Task.Ack], [Task.Nack] or [Task.Fail] within the queue's TTL.
//
// A node claims for all its waiting calls together, also for those of other Queue values with the
// same path and configuration. If ctx is done while the claim is in flight, Take returns the task to the
// queue without using a delivery. It waits up to 5 s for that, or 1 s after a deadline, and
// leaves the rest to a goroutine that ends within two TTLs or when the node stops.
//
// When Take finds a task that has used up its deliveries or is malformed, it moves that task to the
// dead letters and continues. If it cannot claim or move a task, for example because a limit leaves no room for the
// dead letter, Take skips the task. It returns that error, such as [cluster.ErrQuota] or [cluster.ErrTooLarge], only
// if no other task is available.
func (q *Queue) Take(ctx context.Context) (*Task, error) {
	for {
		task, err := q.claimer().take(ctx, q)
		if !shouldRetry(ctx, q.ttl, &err) {
			return task, wrap("take", q.path, err)
		}
	}
}

// claimer claims the tasks of one queue for the Take calls of one node.
//
// While calls wait, one goroutine runs a dispatcher (queue_claim.go). It assigns available tasks to the oldest
// calls, and starts the write that claims them, a batch. A batch ends by giving each call its task or
// an error, or by putting the calls back if another node was faster.
type claimer struct {
	mu sync.Mutex
	// waiting has the calls that are in no batch, oldest first.
	waiting []*taker
	// dispatching reports that the dispatcher runs. wake interrupts its wait, and stop its other blocking calls.
	dispatching bool
	wake, stop  context.CancelFunc
	// batches is the number of batches in flight, and claiming has the keys of their tasks.
	batches  int
	claiming map[string]bool
	// singleUntil is the time until which a batch has one task, because a larger one has failed.
	singleUntil time.Time
	// skipped has the reasons for which tasks are left alone while any call remains.
	skipped map[string]error
	// roster chooses the tasks if Work runs here and on other nodes, and lanes otherwise.
	roster roster
	lanes  lanes
	// pools counts the running calls of Work. While there are any, a suspect needs slot.
	pools atomic.Int32
	slot  *suspectSlot
}

// claimerKey has all that a claim depends on.
type claimerKey struct {
	path, dead string
	ttl        time.Duration
	deliveries int64
}

// findClaimer returns the claimer that the node's other Queue values use for the same queue, or a new one.
func (q *Queue) findClaimer() *claimer {
	c := &claimer{claiming: map[string]bool{}, skipped: map[string]error{}, wake: func() {}, stop: func() {}}
	c.slot = sharedOn(q.node, struct{}{}, &suspectSlot{created: time.Now()})
	return sharedOn(q.node, claimerKey{q.path.String(), q.dead.String(), q.ttl, q.deliveries}, c)
}

// taker is one call of Take.
type taker struct {
	ctx   context.Context
	queue *Queue
	// batch is set while the call is in one. left reports that ctx is done. claimer.mu guards both.
	batch *batch
	left  bool
	// done is closed when task and err are final.
	done chan struct{}
	task *Task
	err  error
}

func (t *taker) finish(task *Task, err error) {
	t.task, t.err = task, err
	close(t.done)
}

// boundedTake is a context for Take. Closing abort ends the wait for the return of a task after the context is done.
type boundedTake struct {
	context.Context
	abort <-chan struct{}
}

// take waits for a task, or for the error of one attempt.
func (c *claimer) take(ctx context.Context, q *Queue) (*Task, error) {
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	t := &taker{ctx: ctx, queue: q, done: make(chan struct{})}
	c.mu.Lock()
	c.waiting = append(c.waiting, t)
	c.dispatch()
	c.mu.Unlock()
	select {
	case <-t.done:
		if ctx.Err() == nil {
			return t.task, t.err
		}
	case <-ctx.Done():
	}
	// The caller may stop its node next, so the task has to be back in the queue first.
	grace := releaseGrace
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		grace = leaveTimeout
	}
	bounded, _ := ctx.(boundedTake)
	select {
	case <-c.leave(t):
	case <-bounded.abort:
	case <-time.After(grace):
	}
	return nil, context.Cause(ctx)
}

// leave withdraws a call whose context is done. The channel is closed when no task is claimed for the call.
func (c *claimer) leave(t *taker) <-chan struct{} {
	c.mu.Lock()
	defer c.mu.Unlock()
	t.left = true
	switch i := slices.Index(c.waiting, t); {
	case i >= 0:
		if c.waiting = slices.Delete(c.waiting, i, i+1); len(c.waiting) == 0 {
			c.stop()
		}
		t.finish(nil, nil)
	case t.batch != nil:
		if !slices.ContainsFunc(t.batch.takers, func(t *taker) bool { return !t.left }) {
			t.batch.cancel()
		}
	case t.task != nil:
		returned := make(chan struct{})
		go func() {
			defer close(returned)
			t.task.giveBack(t.ctx)
		}()
		return returned
	}
	return t.done
}

// giveBack releases a task that no worker has seen. It gives up when the claim has expired anyway.
func (t *Task) giveBack(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.queue.ttl)
	defer cancel()
	for err := t.Release(ctx); shouldRetry(ctx, t.queue.ttl, &err); {
		err = t.Release(ctx)
	}
}

// dispatch starts the dispatcher if calls wait, and forgets the skipped tasks if no call is left. The caller holds c.mu.
func (c *claimer) dispatch() {
	switch {
	case c.dispatching:
	case len(c.waiting) > 0:
		c.dispatching = true
		go (&dispatcher{claimer: c}).run()
	case c.batches == 0:
		clear(c.skipped)
	}
}

// settle ends a batch. tasks has a task for each call, or is nil. With neither tasks nor err, the calls wait again.
// The caller holds c.mu.
func (c *claimer) settle(b *batch, tasks []*Task, err error) {
	var again []*taker
	for i, t := range b.takers {
		delete(c.claiming, b.offers[i].key())
		switch t.batch = nil; {
		case tasks != nil && t.left:
			go func() {
				tasks[i].giveBack(t.ctx)
				t.finish(nil, nil)
			}()
		case tasks != nil:
			t.finish(tasks[i], nil)
		case err != nil || t.left:
			t.finish(nil, err)
		default:
			again = append(again, t)
		}
	}
	if again != nil {
		c.waiting = append(again, c.waiting...)
	}
	c.batches--
	c.wake()
	c.dispatch()
}
