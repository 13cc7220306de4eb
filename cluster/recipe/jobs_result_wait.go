package recipe

import (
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
	// maxResultWait is how long the workers of a pool keep finished jobs whose results have no room.
	maxResultWait = time.Minute
	// maxResultRetryDelay is the longest time between two attempts to store such a result.
	maxResultRetryDelay = 2 * time.Second
)

// storeResult acknowledges a task with ops by calling store, and waits for room if other jobs would lack it too. If that
// wait is in vain, it also returns for how long no result has had room, up to maxResultWait.
func (p *pool) storeResult(task *Task, ops []cluster.Op, store func(context.Context) error) (waited time.Duration, err error) {
	err = p.write(task, store)
	if p.mixed.Load() {
		return 0, err
	}
	if task.sharedLimit(err) != nil {
		p.shortage.rejected()
	}
	if p.lacksSharedRoom(task, ops, err) {
		err = p.waitWithResult(task, ops, store, err)
	}
	if err == nil {
		p.shortage.acknowledged()
		if len(ops) == 0 || p.queue.host().Stores(ops) == 0 {
			p.mixed.Store(true)
		}
	} else if p.taking.Err() == nil && p.lacksSharedRoom(task, ops, err) {
		waited = p.shortage.fullFor()
	}
	return waited, err
}

// sharedLimit returns the limit that has caused err, if that is the memory limit or a quota that includes the task.
func (t *Task) sharedLimit(err error) *cluster.QuotaError {
	if full, ok := errors.AsType[*cluster.QuotaError](err); ok && errors.Is(err, cluster.ErrQuota) && t.parent().HasPrefix(full.Path) {
		return full
	}
	return nil
}

// lacksSharedRoom reports whether err shows that running other jobs would only produce more results to discard: all
// jobs so far have had a result, and the room beyond the limit is full too.
func (p *pool) lacksSharedRoom(task *Task, ops []cluster.Op, err error) bool {
	full := task.sharedLimit(err)
	return full != nil && !p.mixed.Load() && task.paysFor(ops, full)
}

// waitWithResult keeps the claim of a task whose ops were rejected with err, and repeats store for as long as they lack
// room. It gives up at the deadline of the shortage, or when the pool begins to stop. It returns the last result of store,
// and marks a rejection with errNoRoom, because the wait may have made ops stale.
func (p *pool) waitWithResult(task *Task, ops []cluster.Op, store func(context.Context) error, err error) error {
	var keeper sync.WaitGroup
	defer keeper.Wait()
	waiting, cancel := context.WithDeadline(p.taking, p.shortage.observe())
	defer cancel()
	if waiting.Err() != nil {
		return err
	}
	// The first attempt has ended the task's context, so Task.Extend would fail. The next attempt detects a lost claim.
	l := task.lease
	keeper.Go(func() { leasing.Keep(waiting, l.node.Done(), l.ttl, l.Renewed(), l.extend) })
	full, _ := errors.AsType[*cluster.QuotaError](err)
	p.options.Failed(task.key, fmt.Errorf("the job has finished, and its result waits for room: %w", full))

	for pause := minRetryDelay; waiting.Err() == nil && p.lacksSharedRoom(task, ops, err); pause = min(2*pause, maxResultRetryDelay) {
		p.shortage.observe()
		ctxutil.Sleep(waiting, pause)
		err = p.write(task, store)
	}
	if rejected(err) && !errors.Is(err, ErrLost) && !errors.Is(err, errNoRoom) {
		return fmt.Errorf("%w, and was rejected after waiting: %w", errNoRoom, err)
	}
	return err
}

// shortage is a period in which the results of a pool lack room. The workers share its deadline, because the jobs that
// would free room may be behind thousands that need it.
type shortage struct {
	mu sync.Mutex
	// first and last are the times of the period's first and latest rejection.
	first, last time.Time
	// fullSince is the time of the first rejection since a result was stored, or zero.
	fullSince time.Time
}

// observe records a rejection, and returns until when workers wait for room.
func (s *shortage) observe() (deadline time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	if now.Sub(s.last) > maxResultWait {
		s.first = now
	}
	s.last = now
	return s.first.Add(maxResultWait)
}

// rejected records that the result of a run had no room.
func (s *shortage) rejected() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fullSince.IsZero() {
		s.fullSince = time.Now()
	}
}

// acknowledged records that a job has finished. The deadline stays, or a trickle of room would postpone it for ever.
func (s *shortage) acknowledged() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fullSince = time.Time{}
}

// fullFor returns for how long no result has had room, up to maxResultWait.
func (s *shortage) fullFor() time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.fullSince.IsZero() {
		return 0
	}
	return min(time.Since(s.fullSince), maxResultWait)
}
