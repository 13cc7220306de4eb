package recipe

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// lease is an item with a TTL that this instance created. It is valid until its Term expires.
type lease struct {
	*Term
	node Node
	path tree.Path
	// token is the revision that created the item.
	token uint64
	// refreshDone is closed when no goroutine refreshes the lease any longer.
	refreshDone chan struct{}
	// pending is the last release attempt, if its outcome is unknown.
	pending atomic.Pointer[pendingRelease]
}

// pendingRelease identifies a release whose outcome is unknown. kind names the call, such as "ack".
type pendingRelease struct {
	id   cluster.WriteID
	kind string
}

// acquireLease atomically inserts a leased item and applies more. It does not start refreshing the lease; see
// startRefresh. On error, any item that it created is deleted or expires within ttl.
func acquireLease(
	ctx context.Context, node Node, path tree.Path, value any, ttl time.Duration, more ...cluster.Op,
) (*lease, error) {
	return acquireLeaseWith(ctx, node, path, ttl, func(ctx context.Context) (cluster.Result, error) {
		return node.Apply(ctx, append(leased(path, value, ttl), more...)...)
	})
}

// leased returns the operations that insert an item under a lease.
func leased(path tree.Path, value any, ttl time.Duration) []cluster.Op {
	return []cluster.Op{cluster.Insert(path, value), cluster.Expire(path, ttl)}
}

// deleteWhenEmpty returns the operations that mark a recipe's containers. They must come last in their
// write: see [cluster.DeleteWhenEmpty].
func deleteWhenEmpty(containers ...tree.Path) []cluster.Op {
	ops := make([]cluster.Op, len(containers))
	for i, path := range containers {
		ops[i] = cluster.DeleteWhenEmpty(path)
	}
	return ops
}

// write is a function that commits one write.
type write func(ctx context.Context) (cluster.Result, error)

// transact returns a write that runs a transaction.
func transact(node Node, run func(tx *cluster.Tx) error) write {
	return func(ctx context.Context) (cluster.Result, error) { return node.Transact(ctx, run) }
}

// acquireLeaseWith is like acquireLease, but uses a custom write, which must include the operations from leased.
func acquireLeaseWith(ctx context.Context, node Node, path tree.Path, ttl time.Duration, write write) (*lease, error) {
	sent := time.Now()
	result, err := write(ctx)
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		go withdrawUnknown(node, path, ttl, unknown.ID)
	}
	if err != nil {
		return nil, err
	}
	// The lease must outlive the caller's context and its deadline.
	term := NewTerm(context.WithoutCancel(ctx), ttl, sent, func() error {
		return fmt.Errorf("%w: not refreshed before its deadline", ErrLost)
	})
	return &lease{Term: term, node: node, path: path, token: result.Revision, refreshDone: make(chan struct{})}, nil
}

// resume returns a new lease for the item of l, which has ended locally. It returns ErrLost if the item is
// deleted, or if an earlier release may still delete it.
func (l *lease) resume(ctx context.Context) (*lease, error) {
	if done, err := l.resolve(ctx, ""); done {
		return nil, lost(err)
	}
	return acquireLeaseWith(ctx, l.node, l.path, l.ttl, func(ctx context.Context) (cluster.Result, error) {
		_, err := l.node.Apply(ctx, cluster.Expire(l.path, l.ttl).If(l.held()))
		return cluster.Result{Revision: l.token}, err
	})
}

// startRefresh starts a goroutine that refreshes the lease until it is released or lost.
func (l *lease) startRefresh() { go l.refreshLoop() }

// skipRefresh marks the lease as not refreshed. Call either it or startRefresh, once.
func (l *lease) skipRefresh() { close(l.refreshDone) }

func (l *lease) refreshLoop() {
	defer close(l.refreshDone)
	for pause := l.ttl / RefreshesPerTTL; l.pause(pause); {
		err := l.extend(l.ctx)
		switch {
		case err == nil:
			pause = l.ttl / RefreshesPerTTL
		case rejected(err), errors.Is(err, cluster.ErrClosed):
			l.lose(err)
		default:
			pause = l.ttl / RetriesPerTTL // retry until the lease's deadline
		}
	}
}

// pause waits for d. It returns false if the lease ended in the meantime.
func (l *lease) pause(d time.Duration) bool {
	select {
	case <-time.After(d):
	case <-l.ctx.Done():
	case <-l.node.Done():
		l.lose(cluster.ErrClosed)
	}
	return l.ctx.Err() == nil
}

// extend refreshes the lease once.
func (l *lease) extend(ctx context.Context) error {
	sent := time.Now()
	_, err := l.node.Apply(ctx, cluster.Expire(l.path, l.ttl).If(l.held()))
	if err == nil {
		l.Renew(sent)
	}
	return err
}

// held returns the condition that the item exists and belongs to this lease.
func (l *lease) held() cluster.Condition { return fence(l.path, l.token) }

// fence returns the condition that the item at path was created at revision token.
func fence(path tree.Path, token uint64) cluster.Condition {
	return cluster.Held(path, token).FailWith(ErrLost)
}

// errDeleted is the cause of a loss that the local tree shows.
var errDeleted = fmt.Errorf("%w: its entry was deleted", ErrLost)

// deleted reports whether the local tree no longer has the item that revision token created at path. That
// tree is current after a rejected write, so it shows a loss before the next refresh does.
func deleted(node Node, path tree.Path, token uint64) bool {
	item, _ := node.Tree().Get(path)
	return item.Created() != token
}

// verify marks the lease as lost if its item is deleted.
func (l *lease) verify() {
	if deleted(l.node, l.path, l.token) {
		l.lose(errDeleted)
	}
}

// lose marks the lease as lost, because the cluster has deleted it or the node has stopped.
func (l *lease) lose(cause error) { l.End(lost(cause)) }

// lost returns an error that matches both ErrLost and cause.
func lost(cause error) error {
	if errors.Is(cause, ErrLost) {
		return cause
	}
	return fmt.Errorf("%w: %w", ErrLost, cause)
}

// stopRefresh ends the lease locally and waits for the refresh goroutine to exit.
func (l *lease) stopRefresh() {
	l.End(nil)
	<-l.refreshDone
}

// releaseGrace is how long a release may take after its context is done.
const releaseGrace = 5 * time.Second

// releaseContext returns the context for the write that releases something. Callers release on their way
// out, often because ctx was cancelled, and others wait for the release. The result therefore outlives
// the cancellation of ctx by grace. It keeps a deadline that has not passed yet.
func releaseContext(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	detached, stopDeadline := context.WithoutCancel(ctx), context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok && time.Now().Before(deadline) {
		detached, stopDeadline = context.WithDeadline(detached, deadline)
	}
	detached, cancel := context.WithCancelCause(detached)
	stop := context.AfterFunc(ctx, func() {
		wait(detached, grace)
		cancel(context.Cause(ctx))
	})
	return detached, func() {
		stop()
		cancel(nil)
		stopDeadline()
	}
}

// release calls stopRefresh, then atomically deletes the item and applies ops. It returns ErrLost if the item is no
// longer held. After an error it may be called again with the same kind.
func (l *lease) release(ctx context.Context, kind string, ops ...cluster.Op) error {
	grace, live := releaseGrace, ctx.Err() == nil
	l.stopRefresh()
	if live && ctx.Err() != nil { // ctx is the lease's own, so the caller has set no limit but the lease
		grace = max(grace, l.Left())
	}
	ctx, cancel := releaseContext(ctx, grace)
	defer cancel()
	if done, err := l.resolve(ctx, kind); done {
		return err
	}
	_, err := l.node.Apply(ctx, append(ops, cluster.Remove(l.path).If(l.held()))...)
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		l.pending.Store(&pendingRelease{unknown.ID, kind})
	}
	return err
}

// leaveTimeout bounds the wait for a release when a Run method returns. If the release fails, the lease expires.
const leaveTimeout = time.Second

// leave is a release that ignores ctx and any error, and waits at most leaveTimeout.
func (l *lease) leave(ctx context.Context, kind string, ops ...cluster.Op) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), leaveTimeout)
	defer cancel()
	_ = l.release(ctx, kind, ops...)
}

// resolve determines whether an earlier release with unknown outcome was applied. If done is true, the
// caller must return err instead of releasing again.
func (l *lease) resolve(ctx context.Context, kind string) (done bool, err error) {
	pending := l.pending.Load()
	if pending == nil {
		return false, nil
	}
	_, err = l.node.Outcome(ctx, pending.id)
	switch {
	case err == nil && pending.kind != kind:
		return true, fmt.Errorf("%w: already released by %s", ErrLost, pending.kind)
	case err == nil, errors.Is(err, cluster.ErrOutcomeUnknown):
		return true, err
	}
	l.pending.Store(nil)
	return false, nil
}

// abandon ends the lease locally and deletes its item in the background.
func (l *lease) abandon() {
	l.stopRefresh()
	go withdraw(l.node, l.path, l.ttl, l.token)
}

// withdraw makes a best-effort attempt to delete a leased item.
func withdraw(node Node, path tree.Path, ttl time.Duration, token uint64) {
	cleanUp(node, ttl, cluster.Remove(path).If(cluster.Held(path, token)))
}

// cleanUp applies a deletion. It gives up when the item's lease would have expired anyway, or when the node is closed.
func cleanUp(node Node, ttl time.Duration, deletion cluster.Op) {
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	defer cancel()
	_, _ = node.Apply(ctx, deletion)
}

// withdrawUnknown is like withdraw, for an item whose creation has an unknown outcome.
func withdrawUnknown(node Node, path tree.Path, ttl time.Duration, id cluster.WriteID) {
	ctx, cancel := context.WithTimeout(context.Background(), ttl)
	defer cancel()
	if result, err := node.Outcome(ctx, id); err == nil {
		withdraw(node, path, ttl, result.Revision)
	}
}

const (
	// RefreshesPerTTL is how many times per TTL a lease is refreshed. The lease
	// survives one refresh that is lost or delayed by a Raft election.
	RefreshesPerTTL = 3
	// RetriesPerTTL sets the retry interval: a failed refresh is retried after TTL
	// / RetriesPerTTL.
	RetriesPerTTL = 20
	// marginDivisor sets the safety margin, TTL / marginDivisor, that a holder does not rely on. It covers
	// clock drift and the time a program needs to notice that its context is cancelled.
	marginDivisor = 5
)

// Term tracks a lease's deadline on the holder's monotonic clock. It is unrelated
// to Raft terms. The cluster counts the TTL from when it applies a refresh. A Term
// counts only [Reliable](ttl), from before that refresh was sent, so it expires
// before the lease does.
//
// The locks in this package manage their own Term. Use one directly if you refresh
// a lease by other means, such as the HTTP API. A Term never contacts the cluster.
// It is safe for concurrent use.
type Term struct {
	ttl    time.Duration
	late   func() error
	ctx    context.Context
	cancel context.CancelCauseFunc

	mu struct {
		sync.Mutex
		// until is the local deadline, at which timer fires.
		until time.Time
		timer *time.Timer
	}
}

// NewTerm returns a Term for a lease of duration ttl. sent is the time just before
// the write that granted the lease was sent. If the deadline passes, the Term's
// context, which is derived from ctx, is canceled with the result of late as its
// cause. late must not be nil or call the Term's methods, and may be called more
// than once. Call [Term.End] to release the Term's timer.
func NewTerm(ctx context.Context, ttl time.Duration, sent time.Time, late func() error) *Term {
	t := &Term{ttl: ttl, late: late}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.mu.timer = time.AfterFunc(ttl, t.Check)
	t.Renew(sent)
	return t
}

// Reliable returns the part of a lease's ttl that its holder may rely on: four
// fifths. The rest is a margin for clock drift and for the holder to stop its work.
func Reliable(ttl time.Duration) time.Duration { return ttl - ttl/marginDivisor }

// Context returns a context that is canceled when the deadline passes, [Term.End]
// is called, or the context passed to [NewTerm] is done.
func (t *Term) Context() context.Context { return t.ctx }

// Renew sets the deadline to sent + [Reliable](ttl). Call it after a successful
// refresh, with the time just before that refresh was sent. It does not revive a
// Term whose context is already canceled.
func (t *Term) Renew(sent time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.mu.until = sent.Add(Reliable(t.ttl))
	t.mu.timer.Reset(time.Until(t.mu.until))
}

// Check cancels the Term's context if the deadline has passed. A timer normally
// does this, but can fire late after the process was paused, so call Check before
// acting on the lease.
func (t *Term) Check() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !time.Now().Before(t.mu.until) {
		t.cancel(t.late())
	}
}

// Left returns the time until the deadline, which is negative once the deadline has
// passed. [Term.End] does not affect it.
func (t *Term) Left() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	return time.Until(t.mu.until)
}

// End cancels the Term's context with cause and stops its timer. If the context is
// already canceled, it keeps its first cause.
func (t *Term) End(cause error) {
	t.cancel(cause)
	t.mu.timer.Stop()
}
