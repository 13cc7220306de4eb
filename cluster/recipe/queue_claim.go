package recipe

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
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
	// suspect is the key of the task for which the current step has reserved the slot, or "".
	suspect string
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
		d.freeSlot()
		d.mu.Unlock()
		return d.bury(ctx, q, offers[i], now)
	}
	if len(offers) > 0 {
		d.send = d.start(offers)
		d.mu.Unlock()
		return nil
	}
	d.freeSlot()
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

// choose returns at most one task for each waiting call. If there is none, next is when to look again,
// or zero. The caller holds d.mu.
func (d *dispatcher) choose(q *Queue, now *tree.Tree) (offers []offer, next time.Time) {
	limit := min(len(d.waiting), maxBatchTasks)
	if _, paused := now.Get(q.paused); paused || limit == 0 || len(d.skipped) >= maxSkipped {
		return nil, time.Time{}
	}
	if time.Now().Before(d.singleUntil) {
		limit = 1
	}
	isolates, deferred := d.pools.Load() > 0, false
	needed := sync.OnceValue(q.neededForQuorum)
	accept := func(o offer) bool {
		if d.claiming[o.key()] || d.skipped[o.key()] != nil || d.deadFull != nil && q.doomed(o) {
			return false
		} else if isolates && q.inBackoff(o, needed) {
			deferred = true
			return false
		} else if !isolates || !q.suspect(o) {
			return true
		}
		if d.suspect == "" && d.slot.reserve(q.node) {
			d.suspect = o.key()
		}
		deferred = deferred || d.suspect != o.key()
		return d.suspect == o.key()
	}
	if d.roster.load(q.host().ID); d.roster.shared() {
		offers, next = d.roster.choose(q, now, limit, accept)
	} else {
		offers, next = d.lanes.choose(q, now, limit, len(d.waiting)+len(d.claiming), accept)
	}
	if deferred {
		next = sooner(next, time.Now().Add(suspectCheck))
	}
	return offers, next
}

// freeSlot ends a reservation that no batch has taken over.
func (d *dispatcher) freeSlot() {
	if d.suspect != "" {
		d.suspect = ""
		d.slot.assign(nil, 0)
	}
}

// bury moves a task to the dead letters. Its error is for all waiting calls.
func (d *dispatcher) bury(ctx context.Context, q *Queue, o offer, now *tree.Tree) error {
	_, err := q.node.Apply(ctx, q.burial(o, now, o.unexplained())...)
	if atLimit(err) && o.unexplained() {
		_, err = q.node.Apply(ctx, q.burial(o, now, false)...)
	}
	switch {
	case err == nil:
		q.tidy(ctx, q.parentOf(o), q.path)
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
	// suspect is the position of the task for which the slot is reserved, or -1.
	suspect int
	// cancel ends the wait for the write. It is called when all takers have left.
	cancel context.CancelFunc
}

// start assigns the offers, or as many as fit into one write, to the oldest calls. The caller holds d.mu,
// and must call send without it.
func (d *dispatcher) start(offers []offer) (send func()) {
	ctx, cancel := context.WithCancel(context.WithoutCancel(d.waiting[0].ctx))
	b, moved := &batch{takers: make([]*taker, 0, len(offers)), cancel: cancel, suspect: -1}, 0
	for i, o := range offers {
		if o.bucket != "" {
			moved += o.item.Bytes()
		}
		if i > 0 && moved > maxBatchBytes || d.claiming[o.key()] {
			break
		}
		b.takers, b.offers = append(b.takers, d.waiting[i]), offers[:i+1]
		d.waiting[i].batch, d.claiming[o.key()] = b, true
		if d.suspect != "" && o.key() == d.suspect {
			b.suspect, d.suspect = i, ""
		}
	}
	d.freeSlot()
	d.waiting = slices.Delete(d.waiting, 0, len(b.takers))
	d.batches++
	return func() { d.claim(ctx, b) }
}

// claim sends the write of a batch, and settles the batch.
func (c *claimer) claim(ctx context.Context, b *batch) {
	defer b.cancel()
	q, tasks := b.takers[0].queue, make([]*Task, len(b.offers))
	for i, o := range b.offers {
		tasks[i] = taskOf(b.takers[i].queue, o.item)
		tasks[i].sequence = o.sequence
	}
	sent := time.Now()
	count := c.pools.Load() > 0 && slices.ContainsFunc(tasks, func(t *Task) bool { return t.deliveries > 0 })
	result, err := q.applyClaim(ctx, q.claimOps(b.offers, tasks, count))
	if atLimit(err) && count {
		count = false
		result, err = q.applyClaim(ctx, q.claimOps(b.offers, tasks, count))
	}
	if err == nil {
		for i, task := range tasks {
			task.counted = task.counted || count && task.deliveries > 0
			if task.deliveries++; withField(queuelayout.FieldWhileWaiting)(b.offers[i].item) {
				task.unique = ""
			}
			task.lease = newLease(b.takers[i].ctx, task.queue.node, q.recipe, q.claimPath(task.key, task.sequence), q.ttl, sent, result.Revision)
			task.lease.skipRefresh() // a hung worker must lose the task
		}
	} else {
		tasks = nil
	}
	if b.suspect >= 0 && err == nil {
		c.slot.assign(tasks[b.suspect].Path(), result.Revision)
	} else if b.suspect >= 0 {
		c.slot.assign(nil, 0)
	}
	raced := rejected(err) && q.raced(b.offers, err)
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case err == nil:
		c.roster.lost, c.roster.lastClaim = 0, time.Since(sent)
	case raced:
		c.roster.lost, c.roster.lastClaim = c.roster.lost+1, time.Since(sent)
		c.lanes.collided()
		err = nil
	case errors.Is(err, cluster.ErrClosed), transient(err) && !errors.Is(err, cluster.ErrBusy):
	case len(b.offers) > 1:
		c.singleUntil, err = time.Now().Add(singleFor), nil
	case errors.Is(err, cluster.ErrQuota) && queuelayout.PutRevision(b.offers[0].key()) > 0:
		// No other task would fit either.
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
	return errors.Is(rejection, errOutdated) || slices.ContainsFunc(offers, func(o offer) bool {
		current, ok := q.current(now, o)
		return !ok || current.item.Newest() != o.item.Newest()
	})
}

// errOutdated marks the rejection of a claim that was sent before the node knew that the queue is paused,
// or that the next task of a sequence is canceled.
var errOutdated = errors.New("the queue has changed")

// claimOps returns the write that claims the offers, whose tasks are given.
// If count is set, the write stores what Queue.suspect needs.
func (q *Queue) claimOps(offers []offer, tasks []*Task, count bool) []cluster.Op {
	ops, containers := make([]cluster.Op, 0, 3*len(offers)+2), make([]tree.Path, 0, 1)
	mark := func(paths ...tree.Path) {
		for _, path := range paths {
			if !slices.ContainsFunc(containers, path.Equal) {
				containers = append(containers, path)
			}
		}
	}
	claim := queuelayout.Claim{Since: time.Now(), Node: q.host().ID}
	plainClaim := claim.Value()
	for i, o := range offers {
		task, from := tasks[i], q.parentOf(o)
		if o.sequence != "" {
			ops = append(ops, q.claimSequence(o, claim)...)
			mark(q.sequenceTaken)
		} else {
			ops = append(ops, cluster.Insert(q.taken.Child(task.key), plainClaim), cluster.Expire(cluster.Written, q.ttl))
			mark(q.taken)
		}
		if o.bucket != "" {
			stored := fieldsOf(o.item)
			stored[queuelayout.FieldDue] = o.due().UnixMilli()
			moved := o.move(from, q.tasks.Child(task.key), stored)
			ops = append(ops, task.keepUnique(from, moved)...)
			mark(q.tasks, q.delayed, from[:len(from)-1], from)
		}
		field := func(name string) tree.Path { return task.parent().Child(task.key, name) }
		ops = append(ops, cluster.Set(field(queuelayout.FieldDeliveries), task.deliveries+1).If(o.unchanged(from)))
		if count && task.deliveries > 0 {
			ops = append(ops, task.countUnreported(o))
		} else if task.counted && o.unreported() == 0 {
			ops = append(ops, task.resetUnreported()...)
		}
		if withField(queuelayout.FieldWhileWaiting)(o.item) {
			ops = append(append(ops, task.freeUnique()...), cluster.Delete(field(queuelayout.FieldUnique)), cluster.Delete(field(queuelayout.FieldWhileWaiting)))
		}
	}
	return append(append(ops, deleteWhenEmpty(containers...)...), cluster.Consume(q.recipe).If(cluster.Missing(q.paused).FailWith(errOutdated)))
}

// claimSequence returns the operations that claim the head of a sequence. They put the next task behind all that wait
// now, so that a long sequence takes turns with the others.
func (q *Queue) claimSequence(o offer, claim queuelayout.Claim) []cluster.Op {
	claim.Key = o.key()
	parent := q.parentOf(o)
	ops := []cluster.Op{cluster.Insert(q.claimPath(o.key(), o.sequence), claim.Value()), cluster.Expire(cluster.Written, q.ttl)}
	if withField(queuelayout.FieldDue)(o.item) {
		ops = append(ops, cluster.Delete(parent.Child(o.key()).Child(queuelayout.FieldDue)))
	}
	tasks, _ := q.node.Tree().Get(parent)
	if next := childAt(tasks, 1); withField(queuelayout.FieldSince)(next) {
		since := parent.Child(next.Key()).Child(queuelayout.FieldSince)
		ops = append(ops, cluster.Set(since, claim.Since.UnixMilli()+1).If(cluster.Exists(since).FailWith(errOutdated)))
	}
	return ops
}
