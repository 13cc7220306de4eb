package recipe

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Mutex is a distributed lock. Waiters acquire it in FIFO order. All Mutex values
// with the same path refer to the same lock. It is not reentrant: a second Lock by
// the holder waits like any other. It is safe for concurrent use.
//
// Each holder and waiter has a leased child of the lock's path, with a random key. The revision that created the
// child is its place in the queue and its fencing token. The oldest leased child holds the lock. A child with
// neither a lease nor an owner, such as a nested lock or a copy of an entry, blocks nobody. If a holder's entry is
// deleted, the holder's context ends within 0.1 s after its node has applied the deletion. Until then, only fencing
// stops its writes.
//
// A waiter watches only the entry before its own, so a release wakes one waiter. Finding its position takes time
// proportional to the queue's length, so locks suit hundreds of waiters, not more. Callers that wait on the same
// Mutex value share one watch and one listing of the queue. Where hundreds wait, share that value instead of
// creating one for each call. Leases with the same TTL are refreshed at the same instants, so that they share log
// entries.
type Mutex struct{ queue waitQueue }

// NewMutex returns the lock stored at path, which must not be used for anything
// else. If a holder crashes, the lock is released after about ttl; zero means
// [DefaultTTL].
//
// Keep the lock outside the data that it guards: lock orders.x at locks.orders.x. While the lock is in use,
// overwriting an item above it fails with [cluster.ErrWrongKind], and deleting such an item breaks the lock.
// A lock inside an array cannot be taken; that also fails with [cluster.ErrWrongKind].
//
// NewMutex does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or ttl is below [MinTTL].
func NewMutex(node Node, path tree.Path, ttl time.Duration) (*Mutex, error) {
	l, err := newWaitQueue(node, lockAt(path, false), ttl, "lock")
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
// Lock returns [cluster.ErrWrongKind] if the path holds permanent data or is that of another kind of recipe.
//
// On any error, such as that of ctx, [cluster.ErrClosed] or
// [cluster.ErrOutcomeUnknown], the caller does not hold the lock. Lock waits up to 1 s
// to remove its queue entry, so the node can be shut down at once. If the cluster does
// not respond in that time, the entry is removed in the background or expires.
func (m *Mutex) Lock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, true, exclusive)
}

// TryLock acquires the lock if it is free and has no waiters, and otherwise returns
// [ErrLocked]. It blocks until the cluster has decided or ctx is done, but does not
// wait for another holder. Unlike [Mutex.Lock], it does not retry after
// [cluster.ErrNoLeader] or [cluster.ErrBusy].
func (m *Mutex) TryLock(ctx context.Context) (*Held, error) {
	l := m.queue
	path := l.path.Child(rand.Text())
	run := func(tx *cluster.Tx) error {
		if err := tx.Do(cluster.Consume(l.recipe)); err != nil {
			return err
		}
		if l.occupied(tx) {
			return ErrLocked
		}
		return tx.Do(append(leased(path, true, l.ttl), l.cleanup...)...)
	}
	taken, err := acquireLeaseWith(ctx, l.node, l.recipe, path, l.ttl, transact(l.node, run))
	if err != nil {
		return nil, wrap("try lock", l.path, err)
	}
	taken.startRefresh()
	taken.endWhenBroken()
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

// Context returns a context that is canceled when [Held.Unlock] is called, or when the
// lock is lost, in which case [context.Cause] matches [ErrLost]. It has the values of the
// context passed to Lock, but not that context's deadline or cancellation.
//
// If the lease cannot be refreshed, the context ends before the lease expires, and so before
// the lock passes to another holder. That order does not hold if someone breaks the lock, or if
// an item that contains the lock is deleted or expires: the next holder can then start before
// this node has learned of the loss. Guard writes with [Held.Condition] or [Held.Token].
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

// RWMutex is a distributed lock held by either one writer or any number of readers.
// Readers and writers share one FIFO queue, so neither can starve. It is not
// reentrant or upgradable: a reader that calls Lock waits for its own read lock.
// Leases and fencing work as for [Mutex]. It is safe for concurrent use.
type RWMutex struct{ queue waitQueue }

// Values of the queue's entries.
const (
	reading = "read"
	writing = "write"
)

// NewRWMutex returns the reader/writer lock stored at path, which must not be used
// for anything else. If a holder crashes, its lock is released after about ttl;
// zero means [DefaultTTL].
//
// NewRWMutex does not contact the cluster. It returns an error if node is nil, path
// is empty or invalid, or ttl is below [MinTTL].
func NewRWMutex(node Node, path tree.Path, ttl time.Duration) (*RWMutex, error) {
	l, err := newWaitQueue(node, lockAt(path, false), ttl, "lock")
	if err != nil {
		return nil, err
	}
	return &RWMutex{l}, nil
}

// Lock blocks until it acquires the write lock or ctx is done. Release the lock
// with [Held.Unlock]. Retries and errors are those of [Mutex.Lock].
func (m *RWMutex) Lock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, writing, exclusive)
}

// RLock blocks until it acquires a read lock or ctx is done. It waits for every
// writer that queued earlier, and its token is greater than theirs. Release the
// lock with [Held.Unlock]. Retries and errors are those of [Mutex.Lock].
func (m *RWMutex) RLock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, reading, admission{permits: 1, reader: true})
}

// Semaphore is a distributed counting semaphore that grants a fixed number of
// permits in FIFO order. Each permit is a lease, as for [Mutex]. Callers that wait on
// one Semaphore value share a watch, so share the value where many wait. It is safe for
// concurrent use.
type Semaphore struct {
	queue waitQueue
	limit tree.Path
	n     int
}

// NewSemaphore returns the semaphore with n permits stored at path, which must not
// be used for anything else. The cluster stores n while there are holders or
// waiters, and all of them must pass the same value. If a holder crashes, its permit
// is released after about ttl; zero means [DefaultTTL].
//
// NewSemaphore does not contact the cluster. It returns an error if n is below 1,
// node is nil, path is empty or invalid, or ttl is below [MinTTL].
func NewSemaphore(node Node, path tree.Path, n int, ttl time.Duration) (*Semaphore, error) {
	if n < 1 {
		return nil, fmt.Errorf("new semaphore %v: %w: %d permits, must be at least 1", path, cluster.ErrInvalid, n)
	}
	l, err := newWaitQueue(node, declaration(path, KindSemaphore, cluster.ClassLive, acceptsSemaphore), ttl, "acquire")
	if err != nil {
		return nil, err
	}
	l.path = path.Child("line")
	l.cleanup = deleteWhenEmpty(l.path, path)
	return &Semaphore{queue: l, limit: path.Child("limit"), n: n}, nil
}

// acceptsSemaphore implements cluster.Recipe.Accepts. A "limit" without a "line" is data, which the last
// holder would delete.
func acceptsSemaphore(e cluster.Existing) bool {
	return lineLayout.acceptsAs(KindSemaphore)(e) && (e.Declared || withField("line")(e.Item) || !withField("limit")(e.Item))
}

// Acquire blocks until it gets a permit or ctx is done. Release the permit with
// [Held.Unlock]. It returns [cluster.ErrConflict] if the stored number of permits
// differs from this Semaphore's. Retries and other errors are those of
// [Mutex.Lock].
func (s *Semaphore) Acquire(ctx context.Context) (*Held, error) {
	rule := admission{permits: s.n}
	for {
		// The limit is stored with the first entry and deleted with the last, so the
		// local tree may be wrong about it. It is current after the write has failed.
		store := cluster.Insert(s.limit, s.n)
		if _, ok := s.queue.node.Tree().Get(s.limit); ok {
			store = cluster.Update(s.limit, s.n).If(cluster.Equals(s.limit, s.n))
		}
		held, err := s.queue.enter(ctx, true, rule, store, cluster.KeepWhile(s.limit, s.queue.path))
		failed, ok := errors.AsType[*cluster.Error](err)
		stale := errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrNotFound)
		if !ok || !stale || !failed.Path.Equal(s.limit) {
			return held, err
		}
	}
}
