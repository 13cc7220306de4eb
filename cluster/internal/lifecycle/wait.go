package lifecycle

import (
	"context"
	"time"
)

// Signal broadcasts the next change of a value. It must be guarded by the same mutex as the value,
// so that a goroutine that reads the value and calls Wait under the lock misses no change.
type Signal struct {
	// next is closed by Fire. It is nil while there are no waiters.
	next chan struct{}
}

// Wait returns a channel that is closed at the next change.
func (s *Signal) Wait() <-chan struct{} {
	if s.next == nil {
		s.next = make(chan struct{})
	}
	return s.next
}

// Fire wakes all waiters. It does nothing if there are none.
func (s *Signal) Fire() {
	if s.next != nil {
		close(s.next)
		s.next = nil
	}
}

// Wake sends on a channel of capacity 1, unless a value is waiting there.
func Wake(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Sleep waits for d, or until ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Merge returns a context that is also canceled when other is, with the cause of other.
func Merge(ctx, other context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return ctx, func() { stop(); cancel(nil) }
}
