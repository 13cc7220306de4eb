package lease

import (
	"context"
	"sync"
	"sync/atomic"
	"time"
)

// Remote is a lease that a client holds through requests to a node.
type Remote struct {
	TTL time.Duration
	// Start is when the request that granted the lease was sent.
	Start time.Time
	// Refresh renews the lease once. left is the time until the deadline. lost reports that err is
	// final, and is to be the cause of the lease's end. Any other error is retried.
	Refresh func(ctx context.Context, left time.Duration) (lost bool, err error)
	// AwaitLoss blocks until the lease is deleted or ctx is done, and returns the cause.
	AwaitLoss func(ctx context.Context) error
	// Late returns the cause of an expiry. failure is the error of the last refresh, or nil.
	Late func(failure error) error
}

// Holder refreshes a Remote until its deadline passes, it is lost, or Stop is called. It is safe for concurrent use.
type Holder struct {
	*Deadline
	remote   Remote
	running  sync.WaitGroup
	renewals chan struct{}
	// failure is the error of the last refresh, or nil.
	failure atomic.Pointer[error]
}

// Hold starts to refresh remote. The Holder's context derives from ctx, and is already
// cancelled if the deadline has passed. The caller must call Stop.
func Hold(ctx context.Context, remote Remote) *Holder {
	h := &Holder{remote: remote, renewals: make(chan struct{}, 1)}
	h.Deadline = NewDeadline(ctx, remote.TTL, remote.Start, h.expiry)
	h.Check()
	h.running.Go(func() { h.End(remote.AwaitLoss(h.ctx)) }) // a deleted lease must not last until the next refresh
	h.running.Go(func() { Keep(h.ctx, nil, remote.TTL, remote.Start, h.refresh) })
	return h
}

// Renewals returns a channel that holds a value if the deadline has moved since the last receive.
func (h *Holder) Renewals() <-chan struct{} { return h.renewals }

// Expire ends the lease as if its deadline had passed.
func (h *Holder) Expire() { h.End(h.expiry()) }

// Stop cancels the context, unless it is cancelled already, and waits for the Holder's goroutines.
func (h *Holder) Stop() {
	h.End(nil)
	h.running.Wait()
}

func (h *Holder) expiry() error {
	failure := h.failure.Load()
	if failure == nil {
		return h.remote.Late(nil)
	}
	return h.remote.Late(*failure)
}

func (h *Holder) refresh(ctx context.Context) error {
	sent := time.Now()
	lost, err := h.remote.Refresh(ctx, h.Left())
	switch {
	case ctx.Err() != nil: // Renew would restart the timer that End has stopped
	case lost:
		h.End(err)
	case err != nil:
		h.failure.Store(&err)
	default:
		h.Renew(sent)
		h.failure.Store(nil)
		select {
		case h.renewals <- struct{}{}:
		default:
		}
	}
	return err
}
