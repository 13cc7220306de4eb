package recipe

import (
	"context"
	"slices"
	"sync"
	"time"

	"example.com/gstate/internal/ctxutil"
)

// pollCheck is how often Poll looks whether other workers have taken the tasks that it still competes for.
const pollCheck = 100 * time.Millisecond

// Poll is like [Queue.Take], but returns nil and no error once wait has passed and a linearizable read shows no available
// task. Unlike a deadline of ctx, the end of wait does not interrupt a claim, so wait may be 0.
func (q *Queue) Poll(ctx context.Context, wait time.Duration) (*Task, error) {
	taking, stop := context.WithCancel(ctx)
	defer stop()
	ended := make(chan error, 1)
	go func() {
		defer stop()
		ended <- q.awaitIdle(taking, wait)
	}()
	task, err := q.Take(taking)
	interrupted := err != nil && taking.Err() != nil
	stop()
	if reason := <-ended; interrupted {
		return nil, wrap("take", q.path, reason)
	}
	return task, err
}

// awaitIdle returns nil when, after a delay, no task is available and none is being claimed for the call of Take with ctx.
func (q *Queue) awaitIdle(ctx context.Context, delay time.Duration) error {
	for ctxutil.Sleep(ctx, delay); ctx.Err() == nil; ctxutil.Sleep(ctx, pollCheck) {
		t, err := q.read(ctx)
		if err != nil {
			return err
		}
		_, paused := t.Get(q.paused)
		c := q.claimer()
		isolates, occupied, needed := c.pools.Load() > 0, c.slot.occupied(q.node), sync.OnceValue(q.neededForQuorum)
		claimable := func(o offer) bool { return !isolates || !(occupied && q.suspect(o)) && !q.inBackoff(o, needed) }
		if offers, _ := q.available(t, 0, 1, claimable); (paused || len(offers) == 0) && c.unserved(ctx) {
			return nil
		}
	}
	return context.Cause(ctx)
}

// unserved reports whether the call of Take with ctx waits, and is in no batch.
func (c *claimer) unserved(ctx context.Context) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.waiting, func(t *taker) bool { return t.ctx == ctx })
}
