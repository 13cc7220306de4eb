// Package wait has the harness's cancellable pauses.
package wait

import (
	"context"
	"time"
)

// For waits until d has passed or ctx is done. It returns false if ctx is done.
func For(ctx context.Context, d time.Duration) bool { return On(ctx, time.After(d)) }

// On waits until a timer or ticker fires or ctx is done. It returns false if ctx is done.
func On(ctx context.Context, fired <-chan time.Time) bool {
	select {
	case <-ctx.Done():
	case <-fired:
	}
	return ctx.Err() == nil
}
