package recipe

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	leasing "example.com/gstate/internal/lease"
)

const (
	// unwindTimeout is how long a worker waits for a function whose time is up.
	unwindTimeout = time.Second
	// keepAfter is how long a job runs before its worker watches and extends its claim. Shorter jobs
	// cost no watch.
	keepAfter = 20 * time.Millisecond
)

var (
	errStopping = fmt.Errorf("the worker is stopping: %w", context.Canceled)
	errGoexit   = errors.New("the function called runtime.Goexit")
)

// jobResult is the result of one call of a job's function.
type jobResult struct {
	ops []cluster.Op
	err error
	// late is set if the function has used up its timeout.
	late bool
}

// supervise runs the function for a task in a new goroutine, and keeps the task's lease meanwhile. It abandons
// a function that does not return after its timeout or a stop, because nothing can end a goroutine.
func (p *pool) supervise(task *Task) jobResult {
	deadline := time.Now().Add(p.options.Timeout)
	ctx, cancel := context.WithCancelCause(task.lease.ctx)
	defer cancel(nil)
	ctx, stopDeadline := context.WithDeadline(ctx, deadline)
	defer stopDeadline()
	done := make(chan jobResult, 1)
	go p.call(heldContext{ctx, task.lease}, task, done)

	timer := time.NewTimer(keepAfter)
	defer timer.Stop()
	select {
	case result := <-done:
		result.late = !time.Now().Before(deadline)
		return result
	case <-timer.C:
	}

	var keeper sync.WaitGroup
	defer keeper.Wait()
	keeping, stopKeeping := context.WithCancel(task.lease.ctx)
	defer stopKeeping()
	keeper.Go(func() { keepClaim(keeping, task) })

	// A function whose lease is lost keeps its worker, so that an outage does not raise the concurrency.
	timer.Reset(time.Until(deadline))
	result := jobResult{err: context.DeadlineExceeded, late: true}
	select {
	case result = <-done:
		result.late = !time.Now().Before(deadline)
		return result
	case <-timer.C:
	case <-p.running.Done():
		cancel(errStopping)
		result = jobResult{err: errStopping}
	}
	timer.Reset(unwindTimeout)
	select {
	case returned := <-done:
		result.ops, result.err = returned.ops, returned.err
	case <-timer.C:
	}
	return result
}

// call calls the function, and sends its result however it ends.
func (p *pool) call(ctx context.Context, task *Task, done chan<- jobResult) {
	result := jobResult{err: errGoexit}
	defer func() { done <- result }()
	result.err = protect(func() (err error) {
		if result.ops, err = p.handle(ctx, task); err != nil {
			_ = reasonOf(err) // a nil pointer in an error panics here instead of in the worker
		}
		return err
	})
}

// keepClaim extends a task's lease until ctx is done. It ends the lease as soon as the local tree shows
// that the claim is deleted, which is how a worker learns of Queue.Cancel.
func keepClaim(ctx context.Context, task *Task) {
	l := task.lease
	var extending sync.WaitGroup
	defer extending.Wait()
	extending.Go(func() { leasing.Keep(ctx, l.node.Done(), l.ttl, l.Renewed(), task.Extend) })
	for {
		seen := l.node.Tree()
		if l.verify(); ctx.Err() != nil {
			return
		}
		if err := awaitChange(ctx, l.node, l.path, seen, time.Time{}); err != nil {
			ctxutil.Sleep(ctx, l.ttl/RetriesPerTTL)
		}
	}
}

// settle stores the result of a delivery. If that is impossible, the lease expires.
func (p *pool) settle(task *Task, result jobResult) {
	loss, err := context.Cause(task.lease.ctx), result.err // the first write ends the lease
	if errors.Is(loss, errDeleted) {
		return // the job was canceled
	}
	if delay, postponed := errors.AsType[postponement](err); err == nil || postponed {
		store := p.untilFull(task, func(ctx context.Context) error {
			if postponed {
				return task.Postpone(ctx, time.Duration(delay))
			}
			return task.Ack(ctx, result.ops...)
		})
		var waited time.Duration
		if postponed {
			err = p.write(task, store)
		} else {
			waited, err = p.storeResult(task, result.ops, store)
		}
		unknown := errors.Is(err, cluster.ErrOutcomeUnknown)
		if err == nil || unknown && !postponed && task.removed() {
			return
		}
		if errors.Is(err, errNoRoom) { // a full cluster is not the job's fault
			pause := max(time.Duration(delay), p.limited.reject(task, waited))
			_ = p.write(task, func(ctx context.Context) error { return task.awaitRoom(ctx, pause, err) })
			p.options.Failed(task.key, err)
			return
		}
		if unknown || p.taking.Err() != nil && (transient(err) || errors.Is(err, ErrLost) || errors.Is(err, cluster.ErrClosed)) {
			p.options.Failed(task.key, fmt.Errorf("the job may run again, because its %s was not confirmed: %w", cmp.Or(onlyIf(postponed, "postponement"), "acknowledgement"), err))
			return
		}
		result.late, loss = false, nil // the rejection of that write is the failure
	}

	stopping := p.taking.Err() != nil
	// A function that gives up on any error must not lose its job because its context was canceled.
	interrupted := (stopping || loss != nil) && (errors.Is(err, context.Canceled) || errors.Is(err, ErrLost))
	finish := task.yield
	switch _, gaveUp := errors.AsType[giveUp](err); {
	case gaveUp && !interrupted:
		finish = func(ctx context.Context) error { return task.GiveUp(ctx, err) }
	case result.late:
		err = fmt.Errorf("the job did not finish within its timeout of %v: %w", p.options.Timeout, err)
		fallthrough
	case !stopping && loss == nil:
		finish = func(ctx context.Context) error { return task.Fail(ctx, err) }
	case !stopping:
		// The cluster was unreachable, which is not the job's fault. If the lease has expired there too, the
		// delivery still counts, so a job that stalls its process does not repeat for ever.
		err = fmt.Errorf("%w: %w", loss, err)
	case interrupted:
		err = nil
	}
	_ = p.write(task, finish)
	if err != nil {
		p.options.Failed(task.key, err)
	}
}

// write calls finish, which ends the task's claim, until it succeeds or fails for good, the claim is gone,
// or the pool has stopped.
func (p *pool) write(task *Task, finish func(context.Context) error) error {
	for l := task.lease; ; {
		err := finish(boundedRelease{p.writing})
		if !transient(err) || errors.Is(err, errNoRoom) || deleted(l.node, l.path, l.token) {
			return err
		}
		if !ctxutil.Sleep(p.writing, minRetryDelay) {
			return err
		}
	}
}
