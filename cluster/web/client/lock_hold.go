package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/lease"
)

// ErrLockLost is the cause of the context from [Client.Hold] once the lock is broken, has expired, or may expire soon.
var ErrLockLost = errors.New("the lock is lost")

var errEntryDeleted = fmt.Errorf("%w: its entry was deleted", ErrLockLost)

// watchAfter is how long AwaitLoss waits before it opens a stream. Most locks are released earlier.
const watchAfter = 100 * time.Millisecond

// Hold refreshes a lock that [Client.Acquire] has just returned, and returns a context for the protected work. The
// context ends with ctx, or with the cause [ErrLockLost]: promptly if the lock is broken, and otherwise when four fifths
// of the TTL have passed without a refresh.
//
// The caller must call stop, which ends the context and waits for Hold's goroutines, and then [Client.Release].
func (c *Client) Hold(ctx context.Context, lock Lock) (held context.Context, stop func()) {
	holder := lease.Hold(ctx, lease.Remote{
		TTL: lock.TTL, Start: lock.Start,
		Refresh: func(ctx context.Context, _ time.Duration) (lost bool, err error) {
			// The timeout leaves time to try another node.
			err = c.WithTimeout(min(c.timeout, lock.TTL/lease.RenewalsPerTTL)).Refresh(ctx, lock)
			if IsDefinitive(err) && !errors.Is(err, ErrOutcomeUnknown) {
				return true, fmt.Errorf("%w: %w", ErrLockLost, err)
			}
			return false, err
		},
		AwaitLoss: func(ctx context.Context) error { return cmp.Or(c.AwaitLoss(ctx, lock), errEntryDeleted) },
		Late: func(failure error) error {
			return fmt.Errorf("%w: it was not refreshed in time: %w", ErrLockLost, cmp.Or(failure, context.DeadlineExceeded))
		},
	})
	return holder.Context(), holder.Stop
}

// AwaitLoss blocks until a node reports that the lock's entry is deleted, and returns nil. Its only error is the cause of
// ctx: it keeps trying while no node serves a watch, so it does not replace a deadline for the lease. [Client.Hold] has both.
func (c *Client) AwaitLoss(ctx context.Context, lock Lock) error {
	for delay := watchAfter; ctxutil.Sleep(ctx, delay); delay = min(2*delay, maxBusyDelay) {
		// Without Since, a node that lags could miss both the creation and the deletion of the entry.
		for event, err := range c.Watch(ctx, lock.Entry, Since(lock.Token)) {
			if err == nil && !event.Exists && (event.Revision > lock.Token || event.RolledBack) {
				return nil
			}
		}
	}
	return context.Cause(ctx)
}
