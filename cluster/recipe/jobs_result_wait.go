package recipe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster"
	leasing "example.com/gstate/internal/lease"
)

const (
	// maxResultWait is how long the workers of a pool keep finished jobs whose results have no room.
	maxResultWait = time.Minute
	// maxResultRetryDelay is the longest time between two attempts to store such a result.
	maxResultRetryDelay = 2 * time.Second
)

// lacksSharedRoom reports whether err has rejected ops although they may use the room beyond the limit. That room
// is then full for other jobs too, so running those would only produce more results to discard.
func (t *Task) lacksSharedRoom(ops []cluster.Op, err error) bool {
	full, ok := errors.AsType[*cluster.QuotaError](err)
	return ok && errors.Is(err, cluster.ErrQuota) && t.paysFor(ops, full)
}

// waitWithResult keeps the claim of a task whose ops were rejected with err, and repeats store for as long as they lack
// room. It gives up at the deadline of the shortage, or when the pool begins to stop. It returns the last result of store.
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

	for pause := minRetryDelay; waiting.Err() == nil && task.lacksSharedRoom(ops, err); pause = min(2*pause, maxResultRetryDelay) {
		p.shortage.observe()
		wait(waiting, pause)
		err = p.write(task, store)
	}
	if err == nil {
		p.shortage.end()
	}
	return err
}

// shortage is a period in which the results of a pool lack room. The workers share its deadline, because the jobs that
// would free room may be behind thousands that need it.
type shortage struct {
	mu sync.Mutex
	// first and last are the times of the period's first and latest rejection.
	first, last time.Time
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

// end records that a wait has succeeded, so that the next rejection begins a new period.
func (s *shortage) end() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.last = time.Time{}
}
