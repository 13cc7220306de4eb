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
// cluster has no leader. A waiter that is disconnected for longer than its lease
// rejoins the queue at the end.
//
// ctx bounds only the wait. Once acquired, the lock is held until [Held.Unlock] or
// until its lease is lost; do the protected work under [Held.Context].
//
// On any error, such as that of ctx, [cluster.ErrClosed] or
// [cluster.ErrOutcomeUnknown], the caller does not hold the lock. Its queue entry
// is removed in the background or expires.
func (m *Mutex) Lock(ctx context.Context) (*Held, error) {
	return m.queue.enter(ctx, true, m.first)
}

// first admits the waiter at the head of the queue. Every other waiter watches only its predecessor, so a
// release wakes one waiter.
func (m *Mutex) first(before []queueEntry) (tree.Query, bool) {
	if len(before) == 0 {
		return tree.Query{}, false
	}
	return m.queue.watch(before[len(before)-1]), true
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
