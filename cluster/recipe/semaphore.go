package recipe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// Semaphore is a distributed counting semaphore that grants a fixed number of
// permits in FIFO order. Each permit is a lease, as for [Mutex]. Every waiter
// rescans its local copy of the queue whenever an entry is added or removed. It is
// safe for concurrent use.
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
	l, err := newWaitQueue(node, path, ttl, "acquire")
	if err != nil {
		return nil, err
	}
	l.path = path.Child("line")
	l.cleanup = deleteWhenEmpty(l.path, path)
	return &Semaphore{queue: l, limit: path.Child("limit"), n: n}, nil
}

// Acquire blocks until it gets a permit or ctx is done. Release the permit with
// [Held.Unlock]. It returns [cluster.ErrConflict] if the stored number of permits
// differs from this Semaphore's. Retries and other errors are those of
// [Mutex.Lock].
func (s *Semaphore) Acquire(ctx context.Context) (*Held, error) {
	for {
		// The limit is stored with the first entry and deleted with the last, so the
		// local tree may be wrong about it. It is current after the write has failed.
		store := cluster.Insert(s.limit, s.n)
		if _, ok := s.queue.node.Tree().Get(s.limit); ok {
			store = cluster.Update(s.limit, s.n).If(cluster.Equals(s.limit, s.n))
		}
		held, err := s.queue.enter(ctx, true, s.free, store, cluster.KeepWhile(s.limit, s.queue.path))
		failed, ok := errors.AsType[*cluster.Error](err)
		stale := errors.Is(err, cluster.ErrExists) || errors.Is(err, cluster.ErrNotFound)
		if !ok || !stale || !failed.Path.Equal(s.limit) {
			return held, err
		}
	}
}

func (s *Semaphore) free(before []queueEntry) (tree.Query, bool) {
	return s.queue.watchAll(), len(before) >= s.n
}
