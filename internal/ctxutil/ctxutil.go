// Package ctxutil has the operations on contexts that the standard library lacks.
package ctxutil

import (
	"context"
	"time"
)

// Sleep waits for d, which may be negative, or until ctx is done. It returns false if ctx is done.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Merge returns a context that has the values of ctx and is canceled when ctx or other is, with the
// cause of whichever was first. The caller must call the returned function to release it.
func Merge(ctx, other context.Context) (context.Context, context.CancelFunc) {
	merged, cancel := context.WithCancelCause(ctx)
	stop := context.AfterFunc(other, func() { cancel(context.Cause(other)) })
	return merged, func() {
		stop()
		cancel(nil)
	}
}
