package world

import (
	"context"
	"time"
)

// Sleep sleeps, and reports whether ctx is still active.
func Sleep(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

// Eventually reports whether done becomes true within d.
func Eventually(d time.Duration, done func() bool) bool {
	for began := time.Now(); !done(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > d {
			return false
		}
	}
	return true
}
