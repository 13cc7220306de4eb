package recipe

import (
	"context"
	"crypto/rand"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Mutex is a distributed lock. Waiters acquire it in FIFO order. All Mutex values
// with the same path refer to the same lock. It is not reentrant: a second Lock by
// the holder waits like any other. It is safe for concurrent use.
type Mutex struct{ queue waitQueue }

// NewMutex returns the lock stored at path, which must not be used for anything
// else. If a holder crashes, the lock is released after about ttl; zero means
// [DefaultTTL].
//
// NewMutex does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or ttl is below [MinTTL].
func NewMutex(node Node, path tree.Path, ttl time.Duration) (*Mutex, error) {
	l, err := newWaitQueue(node, path, ttl, "lock")
	if err != nil {
		return nil, err
	}
	return &Mutex{l}, nil
}

// Lock blocks until it acquires the lock or ctx is done. It keeps waiting while the
// cluster has no leader. A waiter that is disconnected for longer than its lease,
// or whose entry is deleted, rejoins the queue at the end.
//
// ctx bounds only the wait. Once acquired, the lock is held until [Held.Unlock] or
// until its lease is lost; do the protected work under [Held.Context].
//
// On any error, such as that of ctx, [cluster.ErrClosed] or
// [cluster.ErrOutcomeUnknown], the caller does not hold the lock. Its queue entry
// is removed in the background or expires.
func (m *Mutex) Lock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, true, m.queue.first)
}

// TryLock acquires the lock if it is free and has no waiters, and otherwise returns
// [ErrLocked]. It blocks until the cluster has decided or ctx is done, but does not
// wait for another holder. Unlike [Mutex.Lock], it does not retry after
// [cluster.ErrNoLeader] or [cluster.ErrBusy].
func (m *Mutex) TryLock(ctx context.Context) (*Held, error) {
	l := m.queue
	path := l.path.Child(rand.Text())
	run := func(tx *cluster.Tx) error {
		if len(tx.Keys(l.path)) > 0 {
			return ErrLocked
		}
		return tx.Do(append(leased(path, true, l.ttl), l.cleanup...)...)
	}
	taken, err := acquireLeaseWith(ctx, l.node, path, l.ttl, transact(l.node, run))
	if err != nil {
		return nil, wrap("try lock", l.path, err)
	}
	taken.startRefresh()
	return &Held{taken}, nil
}

// Held is an acquired lock or semaphore permit. A goroutine refreshes its lease
// until [Held.Unlock] is called, the lease is lost or the node stops, so a Held
// that is never unlocked blocks others for as long as the node runs. It is safe for
// concurrent use.
type Held struct{ lease *lease }

// Token returns the fencing token: the revision at which this holder joined the
// lock's queue. For an exclusive lock, it is greater than the token of every
// earlier holder. To protect an external system, send the token with each request
// and have that system reject tokens lower than the highest it has seen.
func (h *Held) Token() uint64 { return h.lease.token }

// Path returns the path of this holder's entry in the tree. The entry is deleted
// when the lock is released or expires. The caller must not modify the result.
func (h *Held) Path() tree.Path { return h.lease.path }

// Condition returns a write condition that is true while the lock is held. Once the
// lock is released or lost, a write with this condition fails with [ErrLost], however
// long the write was delayed. The error also matches [cluster.ErrNotFound] or
// [cluster.ErrConflict], so test for ErrLost first.
func (h *Held) Condition() cluster.Condition { return h.lease.held() }

// Context returns a context that is canceled before the lock can pass to another
// holder: when [Held.Unlock] is called, or when the lease is lost, in which case
// [context.Cause] matches [ErrLost]. It has the values of the context passed to
// Lock, but not that context's deadline or cancellation.
//
// Its Err method checks the clock, so a process that resumes from a pause sees the
// expiry even before its timers fire.
func (h *Held) Context() context.Context { return heldContext{h.lease.ctx, h.lease} }

// Unlock cancels [Held.Context], stops refreshing the lease and releases the lock.
// It returns [ErrLost] if the lock had already expired or been released.
//
// Unlock blocks until the release is committed or the deadline of ctx passes. It also
// works if ctx is canceled or has already expired, and then waits for up to 5 s. With
// the lock's own context, it waits at least for the rest of the lease.
//
// After any other error, including [cluster.ErrOutcomeUnknown], it is safe to call
// Unlock again. Otherwise the lock is released when its lease expires.
func (h *Held) Unlock(ctx context.Context) error {
	return wrap("unlock", h.lease.path, h.lease.release(ctx, "unlock"))
}

// heldContext is a lease's context. Its Err method checks the deadline first.
type heldContext struct {
	context.Context
	lease *lease
}

func (c heldContext) Err() error {
	c.lease.Check()
	return c.Context.Err()
}
