// Package lease is the holder's side of a lease: its local deadline, and the loop that renews it. The recipes,
// the HTTP client and the lock command share it, so it imports only the standard library.
package lease

import (
	"context"
	"sync"
	"time"
)

// marginDivisor sets the safety margin, TTL / marginDivisor, that a holder does not rely on. It covers
// clock drift and the time a program needs to notice that its context is cancelled.
const marginDivisor = 5

// Reliable returns the part of a lease's ttl that its holder may rely on.
func Reliable(ttl time.Duration) time.Duration { return ttl - ttl/marginDivisor }

// Deadline cancels a context before a lease can expire. The cluster counts the TTL from when it applies a renewal.
// A Deadline counts only Reliable(ttl), from before that renewal was sent. It is safe for concurrent use.
type Deadline struct {
	ttl    time.Duration
	late   func() error
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu struct {
		sync.Mutex
		// until is the deadline, at which timer fires.
		until time.Time
		timer *time.Timer
	}
}

// NewDeadline returns the deadline of a lease whose request was sent at the given time. Its context derives from ctx.
// late returns the cause of an expiry, and must not call the Deadline's methods. The caller must call End.
func NewDeadline(ctx context.Context, ttl time.Duration, sent time.Time, late func() error) *Deadline {
	d := &Deadline{ttl: ttl, late: late}
	d.ctx, d.cancel = context.WithCancelCause(ctx)
	d.mu.timer = time.AfterFunc(ttl, d.Check)
	d.Renew(sent)
	return d
}

// Context returns the context that ends with the lease.
func (d *Deadline) Context() context.Context { return d.ctx }

// Renew records a successful renewal that was sent at the given time. It does not revive a cancelled context.
func (d *Deadline) Renew(sent time.Time) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.mu.until = sent.Add(Reliable(d.ttl))
	d.mu.timer.Reset(time.Until(d.mu.until))
}

// Renewed returns the time that was last passed to Renew or NewDeadline.
func (d *Deadline) Renewed() time.Time {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.mu.until.Add(-Reliable(d.ttl))
}

// Check cancels the context if the deadline has passed. The timer can be late after a pause of the process.
func (d *Deadline) Check() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !time.Now().Before(d.mu.until) {
		d.cancel(d.late())
	}
}

// Left returns the time until the deadline, which may be negative. End does not affect it.
func (d *Deadline) Left() time.Duration { return Reliable(d.ttl) - time.Since(d.Renewed()) }

// End cancels the context with cause, unless it is cancelled already, and stops the timer.
func (d *Deadline) End(cause error) {
	d.cancel(cause)
	d.mu.timer.Stop()
}
