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
	line  line
	limit tree.Path
	n     int
}

// NewSemaphore returns the semaphore with n permits stored at path, which must not
// be used for anything else. The first Acquire in the cluster stores n, and all
// users must pass the same value. If a holder crashes, its permit is released after
// about ttl; zero means [DefaultTTL].
//
// NewSemaphore does not contact the cluster. It returns an error if n is below 1,
// node is nil, path is empty or invalid, or ttl is below [MinTTL].
func NewSemaphore(node Node, path tree.Path, n int, ttl time.Duration) (*Semaphore, error) {
	if n < 1 {
		return nil, fmt.Errorf("new semaphore %v: %w: %d permits, must be at least 1", path, cluster.ErrInvalid, n)
	}
	l, err := newLine(node, path, ttl, "acquire")
	if err != nil {
		return nil, err
	}
	l.path = path.Child("line")
	return &Semaphore{line: l, limit: path.Child("limit"), n: n}, nil
}

// Acquire blocks until it gets a permit or ctx is done. Release the permit with
// [Held.Unlock]. It returns [cluster.ErrConflict] if the stored number of permits
// differs from this Semaphore's. Retries and other errors are those of
// [Mutex.Lock].
func (s *Semaphore) Acquire(ctx context.Context) (*Held, error) {
	err := s.setLimit(ctx)
	for passing(ctx, s.line.ttl, &err) {
		err = s.setLimit(ctx)
	}
	if err != nil {
		return nil, wrap("acquire", s.line.path, err)
	}
	same := cluster.Equals(s.limit, s.n)
	return s.line.enter(ctx, true, s.free, cluster.Update(s.limit, s.n).If(same))
}

// setLimit writes the number of places, unless there is one.
func (s *Semaphore) setLimit(ctx context.Context) error {
	if _, ok := s.line.node.Tree().Get(s.limit); ok {
		return nil
	}
	_, err := s.line.node.Apply(ctx, cluster.Insert(s.limit, s.n))
	if errors.Is(err, cluster.ErrExists) {
		return nil
	}
	return err
}

func (s *Semaphore) free(before []place) (tree.Query, bool) {
	return s.line.watchAll(), len(before) >= s.n
}
