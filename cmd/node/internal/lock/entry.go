package lock

import (
	"cmp"
	"context"
	"errors"
	"fmt"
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

// queueEntry is the queue entry with which this process holds the lock. Its lease is refreshed
// until it is lost or released.
type queueEntry struct {
	*lease.Holder
	client.Lock
	nodes *client.Client
}

// newQueueEntry starts refreshing a lock. The caller must call release.
func newQueueEntry(nodes *client.Client, lock client.Lock) *queueEntry {
	p := &queueEntry{nodes: nodes, Lock: lock}
	p.Holder = lease.Hold(context.Background(), lease.Remote{
		TTL: lock.TTL, Start: lock.Start, Refresh: p.refresh, Late: p.expiredError,
		AwaitLoss: func(ctx context.Context) error { return cmp.Or(nodes.AwaitLoss(ctx, lock), errEntryGone) },
	})
	return p
}

// refresh implements lease.Remote.Refresh.
func (p *queueEntry) refresh(ctx context.Context, left time.Duration) (lost bool, err error) {
	err = p.nodes.WithTimeout(min(left, p.nodes.Timeout())).Refresh(ctx, p.Lock)
	if isGone(err) {
		return true, errEntryGone
	}
	return isNotApplied(err), err
}

// expiredError implements lease.Remote.Late.
func (p *queueEntry) expiredError(failure error) error {
	text := fmt.Sprintf("its lease was not refreshed within %v", lease.Reliable(p.TTL))
	if failure != nil {
		return fmt.Errorf("%s: %w", text, failure)
	}
	return errors.New(text)
}

// lost returns the reason that the lease ended, or nil while it is valid.
func (p *queueEntry) lost() error {
	p.Check()
	return context.Cause(p.Context())
}

// release ends the lease locally and removes the entry. It returns errEntryGone if the entry was
// already gone. It retries for the client's timeout, but not past the lease's expiry.
func (p *queueEntry) release() error {
	p.Stop()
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
