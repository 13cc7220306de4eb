package recipe

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// claimsPerWrite keeps a write small enough for the room that a full cluster leaves.
const claimsPerWrite = 128

// partitionsRun is one period during which an instance has its lease. It follows the changes of the tree,
// and does its own part of the plan that balances the partitions: it stops and releases the partitions that
// belong elsewhere, and claims its own once they are free. handoff decides when. A claim is an insertion, so
// an instance whose tree is stale can cause a needless move, but never a second owner.
type partitionsRun struct {
	*Partitions
	entry *lease
	name  string
	work  func(ctx context.Context, p Partition) error

	state   *ownership
	handoff *handoff
	// plan has the next owner of each partition that has to move. The next three fields are this instance's
	// part of it, so that a step does not examine the whole plan.
	plan map[int]string
	// surplus has the partitions whose workers are yet to be stopped, by their next owner.
	surplus map[string][]int
	// wanted has the partitions that this instance is yet to get, and claimable those of them that are free.
	wanted, claimable map[int]bool
	// unchecked has the partitions whose claim may not match their worker.
	unchecked map[int]bool

	workers map[int]*worker
	running sync.WaitGroup
	// finished receives the partition of each worker that has been stopped and whose function has returned.
	// A partition has at most one worker, so a send never blocks.
	finished chan int
	// wake signals that the tree has changed or a worker has finished.
	wake chan struct{}
}

// worker runs the function for one owned partition.
type worker struct {
	token uint64
	// stop begins the grace period, if there is one, and interrupt ends it.
	stop, interrupt context.CancelCauseFunc
}

func newPartitionsRun(s *Partitions, entry *lease, work func(context.Context, Partition) error) *partitionsRun {
	state := newOwnership(s, s.cfg.Count)
	return &partitionsRun{
		Partitions: s, entry: entry, name: entry.path[len(entry.path)-1], work: work,
		state: state, handoff: &handoff{state: state, grace: s.cfg.Grace, ttl: s.cfg.TTL},
		unchecked: make(map[int]bool), workers: make(map[int]*worker),
		finished: make(chan int, s.cfg.Count), wake: make(chan struct{}, 1),
	}
}

// run owns partitions until ctx is done or the lease is lost. It never returns nil.
func (r *partitionsRun) run(ctx context.Context) error {
	r.entry.startRefresh()
	defer r.entry.leave(ctx, "leave") // deletes the claims too
	if r.backlog != nil {
		defer publishBacklog(r.entry, r.backlog)()
	}
	defer r.drain()
	// The workers' contexts derive from the lease's, so that a loss cancels them synchronously.
	ctx, stop := ctxutil.Merge(r.entry.ctx, ctx)
	defer stop()
	r.running.Go(func() {
		for _, err := range r.node.Watch(ctx, tree.Subtree(r.path), cluster.OnlyChanges()) {
			if err != nil && ctx.Err() == nil {
				r.entry.lose(err)
			}
			r.signal()
		}
	})
	r.reclaim(ctx)
	for ctx.Err() == nil {
		var timeout <-chan time.Time
		switch next, err := r.step(ctx); {
		case errors.Is(err, ErrLost):
			r.entry.lose(err)
		case rejected(err):
			continue // the local tree now has the change that got in the way
		case errors.Is(err, cluster.ErrQuota):
			timeout = time.After(r.cfg.TTL / RefreshesPerTTL)
		case transient(err):
			timeout = time.After(r.cfg.TTL / RetriesPerTTL)
		case err != nil && ctx.Err() == nil:
			return err
		case !next.IsZero():
			timeout = time.After(time.Until(next))
		}
		select {
		case <-r.wake:
		case <-timeout:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// drain waits for the stopped workers. Meanwhile the instance keeps its lease, so a function that is slow to
// return would idle all of its partitions. After each handoffTimeout, drain therefore releases those whose workers
// have finished, and marks the instance as leaving, so that the others claim them.
func (r *partitionsRun) drain() {
	ctx, drained := context.WithCancel(r.entry.ctx)
	var releasing sync.WaitGroup
	defer releasing.Wait()
	defer drained()
	releasing.Go(func() {
		leaving := cluster.Set(r.entry.path.Child("leaving"), true).If(r.entry.held())
		for ctxutil.Sleep(ctx, handoffTimeout); ctx.Err() == nil; {
			r.observe()
			if releases := r.reap(); len(releases) == 0 && !r.listed() {
				ctxutil.Sleep(ctx, handoffTimeout)
			} else if _, err := r.node.Apply(ctx, append(releases, leaving, r.entry.consume())...); err != nil {
				ctxutil.Sleep(ctx, handoffTimeout)
			}
		}
	})
	r.running.Wait()
}

// listed reports whether this instance's entry exists and is not marked as leaving.
func (r *partitionsRun) listed() bool { return r.state.byName[r.name].created == r.entry.token }

func (r *partitionsRun) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// observe processes the changes of the local tree since its last call.
func (r *partitionsRun) observe() {
	changes := r.state.update(r.node.Tree())
	replan := changes.regrouped || !follows(r.plan, changes.claims)
	r.handoff.observe(changes, replan)
	for _, c := range changes.claims {
		p := c.partition
		if c.to == r.name || r.workers[p] != nil {
			r.unchecked[p] = true
		}
		if c.to == r.name {
			delete(r.wanted, p)
		}
		if delete(r.claimable, p); c.to == unclaimedOwner && r.wanted[p] {
			r.claimable[p] = true
		}
	}
	if !replan {
		return
	}
	r.plan = r.state.plan()
	r.surplus, r.wanted, r.claimable = make(map[string][]int), make(map[int]bool), make(map[int]bool)
	for p, target := range r.plan {
		switch owner := r.state.claims[p].owner; {
		case owner == r.name:
			r.surplus[target] = append(r.surplus[target], p)
		case target == r.name && owner == unclaimedOwner:
			r.wanted[p], r.claimable[p] = true, true
		case target == r.name:
			r.wanted[p] = true
		}
	}
}

// step does what the local tree calls for. It returns when to step again if nothing changes, or zero.
func (r *partitionsRun) step(ctx context.Context) (next time.Time, err error) {
	if r.observe(); !r.listed() {
		return next, errDeleted
	}
	if releases := r.reap(); len(releases) > 0 {
		r.signal()
		err := inBatches(releases, claimsPerWrite, func(batch []cluster.Op) error {
			_, err := r.node.Apply(ctx, batch...)
			return err
		})
		if errors.Is(err, ErrLost) {
			err = nil // one claim is gone already; the next step finds out why
		}
		return next, err
	}
	h := r.handoff
	h.begin(len(r.surplus)+len(r.wanted) > 0)
	for receiver, partitions := range r.surplus {
		if !h.mayGive(receiver) {
			continue
		}
		for _, p := range partitions {
			if w := r.workers[p]; w != nil {
				w.stop(nil)
			}
		}
		delete(r.surplus, receiver)
	}
	free := h.abandoned(r.name, r.plan)
	takeover := len(free) > 0
	if !takeover && len(r.claimable) > 0 && h.mayClaim(r.name) {
		free = slices.Sorted(maps.Keys(r.claimable))
	}
	free = slices.DeleteFunc(free, func(p int) bool { return r.workers[p] != nil })
	if err := inBatches(free, claimsPerWrite, func(batch []int) error { return r.acquire(ctx, batch) }); err != nil {
		return next, err
	}
	if takeover && len(free) > 0 {
		h.tookOver()
	}
	if len(r.wanted) > len(r.claimable) && h.mayRequest() {
		if err = r.request(ctx); err == nil {
			h.requested()
		}
	}
	return h.next, err
}

// request asks the owners for this instance's share. If a limit rejects the request,
// the instance deletes its arrival. The owners then expect no request from it.
func (r *partitionsRun) request(ctx context.Context) error {
	entry, _ := r.node.Tree().Get(r.entry.path)
	a, owner := arrivalOf(entry), r.entry.path.Child("owner")
	if a.at.IsZero() {
		return nil
	}
	a.requests++
	_, err := r.node.Apply(ctx, cluster.Set(owner, a.encode()).If(r.entry.held()), r.entry.consume())
	if errors.Is(err, cluster.ErrQuota) {
		_, err = r.node.Apply(ctx, cluster.Delete(owner).If(r.entry.held()))
	}
	return err
}

// reap stops the workers whose claims are gone, and forgets those that have finished. It returns
// operations that release this instance's claims without a worker. Besides the finished ones, those are
// claims whose write had an unknown outcome, or that a restore has brought back.
func (r *partitionsRun) reap() (releases []cluster.Op) {
	for len(r.finished) > 0 {
		p := <-r.finished
		delete(r.workers, p)
		r.unchecked[p] = true
	}
	for p := range r.unchecked {
		claim, w := r.state.claims[p], r.workers[p]
		if w == nil && claim.owner == r.name {
			if releases = append(releases, r.release(p)); len(releases) == claimsPerWrite {
				break
			}
			continue // p stays unchecked until the tree shows the release
		}
		if w != nil && (claim.owner != r.name || claim.created != w.token) {
			lost := fmt.Errorf("%w: the partition's claim was deleted", ErrLost)
			w.stop(lost)
			w.interrupt(lost)
		}
		delete(r.unchecked, p)
	}
	if len(r.unchecked) == 0 {
		r.unchecked = make(map[int]bool) // iterating over a map takes time proportional to its largest size
	}
	return releases
}

// reclaim replaces the claims of a resumed lease, so that its partitions stay here and get new tokens. If
// that fails, step releases them.
func (r *partitionsRun) reclaim(ctx context.Context) {
	r.observe()
	own := slices.DeleteFunc(slices.Clone(r.state.owned[r.name]), func(p int) bool { return r.state.claims[p].created <= r.entry.token })
	_ = inBatches(own, claimsPerWrite, func(batch []int) error {
		var releases []cluster.Op
		for _, p := range batch {
			releases = append(releases, r.release(p))
		}
		if err := r.acquire(ctx, batch, releases...); !rejected(err) {
			return err
		}
		return nil // a lost claim does not concern the other batches
	})
}

// release returns the operation that deletes the last observed claim of partition p.
func (r *partitionsRun) release(p int) cluster.Op {
	return cluster.Remove(r.claim(p)).If(fence(r.claim(p), r.state.claims[p].created))
}

// acquire atomically applies ops and claims free partitions. Then it starts their workers.
func (r *partitionsRun) acquire(ctx context.Context, partitions []int, ops ...cluster.Op) error {
	for _, p := range partitions {
		ops = append(ops, cluster.Insert(r.claim(p), r.name), cluster.KeepWhile(r.claim(p), r.entry.path))
	}
	ops[0] = ops[0].If(r.entry.held())
	result, err := r.node.Apply(ctx, append(ops, cluster.DeleteWhenEmpty(r.owners), r.entry.consume())...)
	if errors.Is(err, cluster.ErrQuota) {
		r.cfg.Failed(partitions[0], err)
	}
	if err != nil {
		return err
	}
	for _, p := range partitions {
		stopping, stop := context.WithCancelCause(ctx)
		ctx, interrupt := r.withGrace(stopping)
		w := &worker{token: result.Revision, stop: stop, interrupt: interrupt}
		r.workers[p], r.unchecked[p] = w, true
		r.running.Go(func() {
			defer r.signal()
			defer func() { r.finished <- p }()
			defer interrupt(nil)
			defer stop(nil) // if the function calls runtime.Goexit
			r.own(heldContext{ctx, r.entry}, Partition{p, r.claim(p), w.token, stopping})
		})
	}
	return nil
}

// withGrace returns a context that ends stopGrace after stopping, or at once when the lease is lost.
func (r *partitionsRun) withGrace(stopping context.Context) (context.Context, context.CancelCauseFunc) {
	if r.stopGrace <= 0 {
		return context.WithCancelCause(stopping)
	}
	ctx, interrupt := context.WithCancelCause(r.entry.ctx)
	r.running.Go(func() {
		<-stopping.Done()
		ctxutil.Sleep(ctx, r.stopGrace)
		interrupt(context.Cause(stopping))
	})
	return ctx, interrupt
}

// own runs the function for a partition, and returns when the partition is stopping and the function has returned.
func (r *partitionsRun) own(ctx context.Context, p Partition) {
	active, returned := context.WithCancel(context.Background())
	defer returned()
	r.running.Add(1)
	context.AfterFunc(ctx, func() {
		defer r.running.Done()
		if ctxutil.Sleep(active, r.cfg.TTL) {
			r.cfg.Failed(p.index, fmt.Errorf("the function has not returned %v after its context was canceled", r.cfg.TTL))
		}
	})
	work := func() error {
		if err := r.work(ctx, p); !deleted(r.node, p.claim, p.token) {
			return err
		}
		return nil // the next step stops this worker
	}
	_ = retry(ctx, work, func(err error) { r.cfg.Failed(p.index, err) })
	<-p.stopping.Done()
}
