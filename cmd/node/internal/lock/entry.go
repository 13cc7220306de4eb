package lock

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/cluster/web/client"
	"example.com/gstate/cmd/node/internal/proc"
	"example.com/gstate/tree"
)

// queueEntry is a queue entry owned by this process. It tracks its lease deadline with recipe.Term, as
// cluster/recipe does. A goroutine refreshes the lease until it is lost or released.
type queueEntry struct {
	*recipe.Term
	nodes *client.Client
	path  tree.Path
	// token is the fencing token: the revision that created the entry.
	token uint64
	ttl   time.Duration
	// refreshDone is closed when the refresh goroutine has exited.
	refreshDone chan struct{}
	// renewals holds a value when the deadline has moved since the last receive.
	renewals chan struct{}

	mu struct {
		sync.Mutex
		// failed is the error of the last refresh, or nil.
		failed error
		// ahead is the entry being waited for, or nil.
		ahead *predecessor
	}
}

// predecessor is the preceding queue entry, with a callback for when a refresh finds it deleted. The
// waiter also watches that entry, but the watched node may be partitioned without having noticed.
type predecessor struct {
	path tree.Path
	gone func(revision uint64)
}

// newQueueEntry starts refreshing an entry whose insert was sent at the given time. The caller must call
// release.
func newQueueEntry(nodes *client.Client, path tree.Path, token uint64, ttl time.Duration, sent time.Time) *queueEntry {
	p := &queueEntry{nodes: nodes, path: path, token: token, ttl: ttl, refreshDone: make(chan struct{}), renewals: make(chan struct{}, 1)}
	p.Term = recipe.NewTerm(context.Background(), ttl, sent, p.expiredError)
	go p.refreshLoop(sent)
	return p
}

// setPredecessor sets the predecessor.
func (p *queueEntry) setPredecessor(a *predecessor) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.ahead = a
}

func (p *queueEntry) getPredecessor() *predecessor {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.ahead
}

// expiredError returns the error for a lease that was not refreshed in time.
func (p *queueEntry) expiredError() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	text := fmt.Sprintf("its lease was not refreshed within %v", recipe.Reliable(p.ttl))
	if p.mu.failed != nil {
		return fmt.Errorf("%s: %w", text, p.mu.failed)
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
	next := func() time.Duration { return p.ttl/recipe.RefreshesPerTTL - time.Since(sent) }
	for wait := next(); proc.Sleep(p.Context(), wait) == nil; {
		sent = time.Now()
		err := p.extend(sent)
		switch {
		case err == nil:
			wait = next()
		case isGone(err):
			p.End(errEntryGone)
		case isNotApplied(err):
			p.End(err)
		default:
			p.setLastError(err)
			wait = p.ttl / recipe.RetriesPerTTL // retry until the lease deadline
		}
	}
}

// setLastError records the result of the last refresh, for the error of an expired lease.
func (p *queueEntry) setLastError(err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.mu.failed = err
}

// extend refreshes the lease once, counting from sent. A waiter makes the refresh conditional on
// the existence of its predecessor, so a rejection reveals that the predecessor is gone.
func (p *queueEntry) extend(sent time.Time) error {
	before := p.getPredecessor()
	_, err := p.refresh(before)
	if before != nil && isMissing(err, before.path) {
		var revision uint64
		if revision, err = p.refresh(nil); err == nil {
			before.gone(revision)
		}
	}
	if err == nil {
		p.Renew(sent)
		p.setLastError(nil)
		select {
		case p.renewals <- struct{}{}:
		default:
		}
	}
	return err
}

// refresh sends the write for extend and returns its revision. The write is idempotent, so it may
// be sent to several nodes.
func (p *queueEntry) refresh(before *predecessor) (uint64, error) {
	t := p.ifHeld(client.Expire(p.path, p.ttl))
	if before != nil {
		t.If = append(t.If, client.Exists(before.path))
	}
	result, err := p.nodes.WithTimeout(min(p.Left(), p.nodes.Timeout())).Transact(p.Context(), t, client.Idempotent())
	return result.Revision, err
}

// ifHeld returns a transaction that applies op if the entry still has its token.
func (p *queueEntry) ifHeld(op client.Op) client.Transaction {
	return client.Transaction{If: []client.Condition{client.Held(p.path, p.token)}, Then: []client.Op{op}}
}

// isMissing reports whether a request was rejected because path does not exist.
func isMissing(err error, path tree.Path) bool {
	rejection, ok := errors.AsType[*api.Problem](err)
	return ok && rejection.Code == api.CodeNotFound && rejection.Path == path.String()
}

// release ends the lease locally and removes the entry. It returns errEntryGone if the entry was
// already gone. It retries for the client's timeout, but not past the lease's expiry.
func (p *queueEntry) release() error {
	p.End(nil)
	<-p.refreshDone
	remove := p.ifHeld(client.Remove(p.path))
	deadline := time.Now().Add(min(p.nodes.Timeout(), p.Left()+p.ttl-recipe.Reliable(p.ttl)))
	// Send the first attempt to only one node. A rejection then proves that the entry was already
	// gone, rather than removed by a duplicate request.
	timeout := min(removeTimeout, p.nodes.Timeout(), max(time.Until(deadline), retryDelay))
	_, err := p.nodes.WithTimeout(timeout).Transact(context.Background(), remove)
	if isGone(err) {
		return errEntryGone
	}
	for err != nil && !isNotApplied(err) && time.Until(deadline) > 0 {
		_ = proc.Sleep(context.Background(), retryDelay)
		_, err = p.nodes.WithTimeout(time.Until(deadline)).Transact(context.Background(), remove, client.Idempotent())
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
