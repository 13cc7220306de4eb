package recipe

import (
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

const (
	// maxBatches is how many claims a node has in flight for one queue. With one, a call that arrives just after
	// a claim was sent would wait for two commits.
	maxBatches = 2
	// maxBatchTasks and maxBatchBytes bound the tasks of one claim, and the size of the delayed ones, which it moves.
	maxBatchTasks, maxBatchBytes = 128, 256 << 10
	// singleFor is how long a node claims tasks one by one after a claim of several has failed.
	singleFor = time.Second
	// maxSkipped is how many tasks Take skips before it concludes that the fault is not in the tasks.
	maxSkipped = 64
)

// dispatcher is the goroutine that serves the waiting calls of a claimer. It ends when none waits.
type dispatcher struct {
	*claimer
	// deadFull is why the dead letters take no more tasks.
	deadFull error
	// tidied is the revision of the queue when the dispatcher last looked for empty containers.
	tidied uint64
	// send sends the batch that the last step has started, or is nil. The dispatcher sends its final batch
	// itself, because a new goroutine would have to grow its stack again.
	send func()
}

func (d *dispatcher) run() {
	for {
		d.mu.Lock()
		if d.send != nil && len(d.waiting) > 0 {
			go d.send()
			d.send = nil
		}
		if gather(&d.mu, &d.waiting); len(d.waiting) == 0 {
			d.dispatching = false
			d.dispatch()
			d.mu.Unlock()
			if d.send != nil {
				d.send()
			}
			return
		}
		first := d.waiting[0]
		ctx, stop := context.WithCancel(context.WithoutCancel(first.ctx))
		asleep, wake := context.WithCancel(ctx)
		d.wake, d.stop = wake, stop
		d.mu.Unlock()
		err := d.step(ctx, asleep, first.queue)
		d.mu.Lock()
		if err != nil && ctx.Err() == nil {
			for _, t := range d.waiting {
				t.finish(nil, err)
			}
			d.waiting, d.deadFull = nil, nil
			clear(d.skipped)
		}
		d.mu.Unlock()
		stop()
	}
}

// step starts one batch, moves one task to the dead letters, or waits until asleep is done or the queue changes. Its
// error is for all waiting calls.
func (d *dispatcher) step(ctx, asleep context.Context, q *Queue) error {
	now := q.node.Tree()
	if err := checkPath(ctx, q.node, q.recipe, now); err != nil {
		return err
	}
	d.mu.Lock()
	if d.batches == maxBatches {
		d.mu.Unlock()
		<-asleep.Done()
		return nil
	}
	offers, next := d.choose(q, now)
	if i := slices.IndexFunc(offers, q.doomed); i >= 0 {
		d.mu.Unlock()
		return d.bury(ctx, q, offers[i], now)
	}
	if len(offers) > 0 {
		d.send = d.start(offers)
		d.mu.Unlock()
		return nil
	}
	err := d.deadFull
	for _, err = range d.skipped {
		break
	}
	d.mu.Unlock()
	if err != nil {
		return err
	}
	if queue, _ := now.Get(q.path); queue.Newest() != d.tidied {
		d.tidied = queue.Newest()
		q.tidy(ctx)
	}
	if err := awaitChange(asleep, q.node, q.path, now, next); asleep.Err() == nil {
		return err
	}
	return nil
}

// choose returns at most one task for each waiting call. If there is none, next is when the first delayed task is
// due, or zero. The caller holds d.mu.
func (d *dispatcher) choose(q *Queue, now *tree.Tree) (offers []offer, next time.Time) {
	limit := min(len(d.waiting), maxBatchTasks)
	if _, paused := now.Get(q.paused); paused || limit == 0 || len(d.skipped) >= maxSkipped {
		return nil, time.Time{}
	}
	if time.Now().Before(d.singleUntil) {
		limit = 1
	}
	accept := func(o offer) bool {
		return !d.claiming[o.key()] && d.skipped[o.key()] == nil && (d.deadFull == nil || !q.doomed(o))
	}
	return d.lanes.choose(q, now, limit, len(d.waiting)+len(d.claiming), accept)
}

// bury moves a task to the dead letters. Its error is for all waiting calls.
func (d *dispatcher) bury(ctx context.Context, q *Queue, o offer, now *tree.Tree) error {
	_, err := q.node.Apply(ctx, q.burial(o, now)...)
	switch {
	case err == nil:
		q.tidy(ctx, q.path)
	case rejected(err) && q.changed(now):
	case transient(err), errors.Is(err, cluster.ErrClosed):
		return err
	case errors.Is(err, cluster.ErrTooLarge), rejected(err):
		d.mu.Lock()
		defer d.mu.Unlock()
		d.skipped[o.key()] = err
	default:
		d.deadFull = err
	}
	return nil
}

// changed reports whether the queue or its dead letters differ from those in seen. The local tree is current
// after a rejected write, so without a change the same write would be rejected again.
func (q *Queue) changed(seen *tree.Tree) bool {
	now := q.node.Tree()
	return slices.ContainsFunc([]tree.Path{q.path, q.dead}, func(path tree.Path) bool {
		before, _ := seen.Get(path)
		after, _ := now.Get(path)
		return before.Newest() != after.Newest()
	})
}

// batch is one write that claims offers[i] for takers[i].
type batch struct {
	takers []*taker
	offers []offer
	// cancel ends the wait for the write. It is called when all takers have left.
	cancel context.CancelFunc
}

// start assigns the offers, or as many as fit into one write, to the oldest calls. The caller holds c.mu,
// and must call send without it.
func (c *claimer) start(offers []offer) (send func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(c.waiting[0].ctx))
	b, moved := &batch{cancel: cancel}, 0
	for i, o := range offers {
		if o.bucket != "" {
			moved += o.item.Bytes()
		}
		if i > 0 && moved > maxBatchBytes || c.claiming[o.key()] {
			break
		}
		b.takers, b.offers = append(b.takers, c.waiting[i]), append(b.offers, o)
		c.waiting[i].batch, c.claiming[o.key()] = b, true
	}
	c.waiting = slices.Delete(c.waiting, 0, len(b.takers))
	c.batches++
	return func() { c.claim(ctx, b) }
}

// claim sends the write of a batch, and settles the batch.
func (c *claimer) claim(ctx context.Context, b *batch) {
	defer b.cancel()
	q, tasks := b.takers[0].queue, make([]*Task, len(b.offers))
	for i, o := range b.offers {
		tasks[i] = taskOf(b.takers[i].queue, o.item)
	}
	sent := time.Now()
	result, err := q.applyClaim(ctx, q.claimOps(b.offers, tasks, true))
	if atLimit(err) && len(tasks) == 1 && tasks[0].unique != "" && b.offers[0].bucket != "" {
		result, err = q.applyClaim(ctx, q.claimOps(b.offers, tasks, false)) // the shape that gets room below feature level 5
	}
	if err == nil {
		for i, task := range tasks {
			task.deliveries++
			task.lease = newLease(b.takers[i].ctx, task.queue.node, q.recipe, q.taken.Child(task.key), q.ttl, sent, result.Revision)
			task.lease.skipRefresh() // a hung worker must lose the task
		}
	} else {
		tasks = nil
	}
	raced := rejected(err) && q.raced(b.offers, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
	case raced:
		c.lanes.collided()
		err = nil
	case errors.Is(err, cluster.ErrClosed), transient(err) && !errors.Is(err, cluster.ErrBusy):
	case len(b.offers) > 1:
		c.singleUntil, err = time.Now().Add(singleFor), nil
	case errors.Is(err, cluster.ErrQuota) && putRevision(b.offers[0].key()) > 0:
		// No other task would fit either. Below feature level 5, a key that Put has not generated gets no room.
	case !transient(err):
		c.skipped[b.offers[0].key()], err = err, nil
	}
	c.settle(b, tasks, err)
}

// applyClaim applies a claim. If ctx ends the wait, it finds out whether the claim was applied, and cancels it if not.
func (q *Queue) applyClaim(ctx context.Context, ops []cluster.Op) (cluster.Result, error) {
	result, err := q.node.Apply(ctx, ops...)
	unknown, ok := errors.AsType[*cluster.UnknownOutcome](err)
	if !ok {
		return result, err
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), q.ttl)
	defer cancel()
	if result, resolved := q.node.Outcome(ctx, unknown.ID); resolved == nil {
		return result, nil
	}
	return result, err
}

// raced reports whether another write explains the rejection of a claim, so that a new claim will differ. The local
// tree is current after a rejected write.
func (q *Queue) raced(offers []offer, rejection error) bool {
	now := q.node.Tree()
	return errors.Is(rejection, errPaused) || slices.ContainsFunc(offers, func(o offer) bool {
		current, ok := q.current(now, o)
		return !ok || current.item.Newest() != o.item.Newest()
	})
}

// errPaused marks the rejection of a claim that was sent before the node knew that the queue is paused.
var errPaused = errors.New("the queue is paused")

// claimOps returns the write that claims the offers, whose tasks are given. Unless keepUnique is set,
// a delayed task frees its unique key.
func (q *Queue) claimOps(offers []offer, tasks []*Task, keepUnique bool) []cluster.Op {
	ops, containers := make([]cluster.Op, 0, 3*len(offers)+2), []tree.Path{q.taken}
	for i, o := range offers {
		task, from := tasks[i], q.parentOf(o)
		ops = append(ops, cluster.Insert(q.taken.Child(task.key), true), cluster.Expire(cluster.Written, q.ttl))
		if o.bucket != "" {
			stored := fieldsOf(o.item)
			stored[fieldDue] = o.due().UnixMilli()
			moved := o.move(from, q.tasks.Child(task.key), stored)
			if keepUnique {
				moved = task.keepUnique(from, q.tasks, moved)
			}
			ops = append(ops, moved...)
			if len(containers) == 1 {
				containers = append(containers, q.tasks, q.delayed)
			}
			if !containers[len(containers)-1].Equal(from) {
				containers = append(containers, from[:len(from)-1], from)
			}
		}
		ops = append(ops, cluster.Set(q.tasks.Child(task.key).Child("deliveries"), task.deliveries+1).If(o.unchanged(from)))
	}
	return append(append(ops, deleteWhenEmpty(containers...)...), cluster.Consume(q.recipe).If(cluster.Missing(q.paused).FailWith(errPaused)))
}
