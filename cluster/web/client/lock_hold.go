package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/lease"
)

// ErrLockLost is the cause of the context from [Client.Hold] once the lock is broken, has expired, or may expire soon.
var ErrLockLost = errors.New("the lock is lost")

// watchAfter is how long AwaitLoss waits before it opens a stream. Most locks are released earlier.
const watchAfter = 100 * time.Millisecond

// Hold refreshes a lock that [Client.Acquire] has just returned, and returns a context for the protected work. The
// context ends with ctx, or with the cause [ErrLockLost]: promptly if the lock is broken, and otherwise when four fifths
// of the TTL have passed without a refresh.
//
// The caller must call stop, which ends the context and waits for Hold's goroutines, and then [Client.Release].
func (c *Client) Hold(ctx context.Context, lock Lock) (held context.Context, stop func()) {
	held, cancel := context.WithCancelCause(ctx)
	if time.Since(lock.Start) >= lease.Reliable(lock.TTL) { // the next holder may already run
		cancel(fmt.Errorf("%w: it was not refreshed in time: %w", ErrLockLost, context.DeadlineExceeded))
		return held, func() {}
	}
	var running sync.WaitGroup
	running.Go(func() {
		if c.AwaitLoss(held, lock) == nil {
			cancel(fmt.Errorf("%w: its entry was deleted", ErrLockLost))
		}
	})
	running.Go(func() { cancel(fmt.Errorf("%w: %w", ErrLockLost, c.keepRefreshing(held, lock))) })
	return held, func() {
		cancel(nil)
		running.Wait()
	}
}

// keepRefreshing returns the error that ends the lease.
func (c *Client) keepRefreshing(ctx context.Context, lock Lock) error {
	deadline := lease.NewDeadline(ctx, lock.TTL, lock.Start, func() error { return context.DeadlineExceeded })
	defer deadline.End(nil)
	var failure, rejection error
	lease.Keep(deadline.Context(), nil, lock.TTL, lock.Start, func(ctx context.Context) error {
		sent := time.Now()
		// The timeout leaves time to try another node.
		switch err := c.WithTimeout(min(c.timeout, lock.TTL/lease.RenewalsPerTTL)).Refresh(ctx, lock); {
		case ctx.Err() != nil:
			failure = context.Cause(ctx)
		case err == nil:
			failure = nil
			deadline.Renew(sent)
		case IsDefinitive(err) && !errors.Is(err, ErrOutcomeUnknown):
			rejection = err
			deadline.End(err)
		default:
			failure = err
		}
		return failure
	})
	return cmp.Or(rejection, fmt.Errorf("it was not refreshed in time: %w", cmp.Or(failure, context.Cause(deadline.Context()))))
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
