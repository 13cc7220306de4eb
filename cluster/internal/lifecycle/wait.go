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

// Sleep waits for d, or until ctx is done.
func Sleep(ctx context.Context, d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
	}
}
