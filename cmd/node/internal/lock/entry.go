package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/web/client"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/internal/lease"
)

const (
	// removeTimeout bounds the first attempt to remove a queue entry. A healthy node responds sooner.
	removeTimeout = 2 * time.Second
	retryDelay    = 200 * time.Millisecond
)

var errEntryGone = errors.New("its queue entry is gone: the lease expired or the entry was removed")

// queueEntry is the queue entry with which this process holds the lock. A goroutine refreshes the lease
// until it is lost or released.
type queueEntry struct {
	*lease.Deadline
	client.Lock
	nodes *client.Client
	// refreshDone is closed when the refresh goroutine has exited.
	refreshDone chan struct{}
	// renewals holds a value when the deadline has moved since the last receive.
	renewals chan struct{}
	// failed is the error of the last refresh, or nil.
	failed atomic.Pointer[error]
}

// newQueueEntry starts refreshing a lock. The caller must call release.
func newQueueEntry(nodes *client.Client, lock client.Lock) *queueEntry {
	p := &queueEntry{nodes: nodes, Lock: lock, refreshDone: make(chan struct{}), renewals: make(chan struct{}, 1)}
	p.Deadline = lease.NewDeadline(context.Background(), lock.TTL, lock.Start, p.expiredError)
	go p.refreshLoop(lock.Start)
	return p
}

// expiredError returns the error for a lease that was not refreshed in time.
func (p *queueEntry) expiredError() error {
	text := fmt.Sprintf("its lease was not refreshed within %v", lease.Reliable(p.TTL))
	if failed := p.failed.Load(); failed != nil {
		return fmt.Errorf("%s: %w", text, *failed)
	}
	return errors.New(text)
}

// lost returns the reason that the lease ended, or nil while it is valid.
func (p *queueEntry) lost() error {
	p.Check()
	return context.Cause(p.Context())
}

// refreshLoop renews the lease until it ends. The first interval is measured from sent.
func (p *queueEntry) refreshLoop(sent time.Time) {
	defer close(p.refreshDone)
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { // a broken lock must not last until the next refresh
		if p.nodes.AwaitLoss(p.Context(), p.Lock) == nil {
			p.End(errEntryGone)
		}
	})
	lease.Keep(p.Context(), nil, p.TTL, sent, func(context.Context) error {
		err := p.extend(time.Now())
		switch {
		case err == nil:
		case isGone(err):
			p.End(errEntryGone)
		case isNotApplied(err):
			p.End(err)
		default:
			p.failed.Store(&err)
		}
		return err
	})
}

// extend refreshes the lease once, counting from sent.
func (p *queueEntry) extend(sent time.Time) error {
	err := p.nodes.WithTimeout(min(p.Left(), p.nodes.Timeout())).Refresh(p.Context(), p.Lock)
	if err == nil {
		p.Renew(sent)
		p.failed.Store(nil)
		select {
		case p.renewals <- struct{}{}:
		default:
		}
	}
	return err
}

// release ends the lease locally and removes the entry. It returns errEntryGone if the entry was
// already gone. It retries for the client's timeout, but not past the lease's expiry.
func (p *queueEntry) release() error {
	p.End(nil)
	<-p.refreshDone
	deadline := time.Now().Add(min(p.nodes.Timeout(), p.Left()+p.TTL-lease.Reliable(p.TTL)))
	// The first attempt is applied at most once. A rejection then proves that the entry was already
	// gone, rather than removed by a duplicate request.
	timeout := min(removeTimeout, p.nodes.Timeout(), max(time.Until(deadline), retryDelay))
	err := p.nodes.WithTimeout(timeout).Release(context.Background(), p.Lock)
	if isGone(err) {
		return errEntryGone
	}
	for err != nil && !isNotApplied(err) && time.Until(deadline) > 0 {
		ctxutil.Sleep(context.Background(), retryDelay)
		err = p.nodes.WithTimeout(time.Until(deadline)).Release(context.Background(), p.Lock, client.Idempotent())
	}
	if isGone(err) {
		return nil // removed by an attempt whose response was lost
	}
	return err
}

// isGone reports whether a request was rejected because the entry is no longer held.
func isGone(err error) bool {
	return errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrConflict)
}

// isNotApplied reports whether a failed request certainly had no effect and never will.
func isNotApplied(err error) bool {
	return client.IsDefinitive(err) && !errors.Is(err, client.ErrOutcomeUnknown)
}
