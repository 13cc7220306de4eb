package recipe

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	leasing "example.com/gstate/internal/lease"
	"example.com/gstate/tree"
)

// lease is an item with a TTL that this instance created. It is valid until its deadline.
type lease struct {
	*leasing.Deadline
	// ctx is the context of the Deadline.
	ctx  context.Context
	ttl  time.Duration
	node Node
	// recipe describes the recipe that the item belongs to.
	recipe cluster.Recipe
	path   tree.Path
	// token is the revision that created the item.
	token uint64
	// refreshDone is closed when no goroutine refreshes the lease any longer.
	refreshDone chan struct{}
	// pending is the last release attempt, if its outcome is unknown.
	pending atomic.Pointer[pendingRelease]
}

// heldContext is a lease's context. Its Err method checks the deadline first.
type heldContext struct {
	context.Context
	lease *lease
}

func (c heldContext) Err() error {
	c.lease.Check()
	return c.Context.Err()
}

// pendingRelease identifies a release whose outcome is unknown. kind names the call, such as "ack".
type pendingRelease struct {
	id   cluster.WriteID
	kind string
}

// acquireLease atomically inserts a leased item, applies more and declares r. It does not start refreshing the lease; see
// startRefresh. On error, any item that it created is deleted or expires within ttl.
func acquireLease(
	ctx context.Context, node Node, r cluster.Recipe, path tree.Path, value any, ttl time.Duration, more ...cluster.Op,
) (*lease, error) {
	return acquireLeaseWith(ctx, node, r, path, ttl, func(ctx context.Context) (cluster.Result, error) {
		return node.Apply(ctx, slices.Concat(leased(path, value, ttl), more, []cluster.Op{cluster.Consume(r)})...)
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

// acquireLeaseWith is like acquireLease, but uses a custom write, which must include the operations from leased
// and declare r.
func acquireLeaseWith(ctx context.Context, node Node, r cluster.Recipe, path tree.Path, ttl time.Duration, write write) (*lease, error) {
	sent := time.Now()
	result, err := write(ctx)
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		withdrawUnknown(node, path, ttl, unknown.ID)
	}
	if err != nil {
		return nil, err
	}
	return newLease(ctx, node, r, path, ttl, sent, result.Revision), nil
}

// newLease returns the lease of the item that revision token has created, by a write that was sent at the given time.
func newLease(ctx context.Context, node Node, r cluster.Recipe, path tree.Path, ttl time.Duration, sent time.Time, token uint64) *lease {
	// The lease must outlive the caller's context and its deadline.
	deadline := leasing.NewDeadline(context.WithoutCancel(ctx), ttl, sent, func() error {
		return fmt.Errorf("%w: not refreshed before its deadline", ErrLost)
	})
	// After a late response, the next owner may already run, so the context must not wait for the timer.
	deadline.Check()
	return &lease{
		Deadline: deadline, ctx: deadline.Context(), ttl: ttl,
		node: node, recipe: r, path: path, token: token, refreshDone: make(chan struct{}),
	}
}

// resume returns a new lease for the item of l, which has ended locally. It returns ErrLost if the item is
// deleted, or if an earlier release may still delete it.
func (l *lease) resume(ctx context.Context) (*lease, error) {
	if done, err := l.resolve(ctx, ""); done {
		return nil, lost(err)
	}
	return acquireLeaseWith(ctx, l.node, l.recipe, l.path, l.ttl, func(ctx context.Context) (cluster.Result, error) {
		return cluster.Result{Revision: l.token}, l.renew(ctx)
	})
}

// startRefresh starts a goroutine that refreshes the lease until it is released or lost.
func (l *lease) startRefresh() { go l.refreshLoop() }

// skipRefresh marks the lease as not refreshed. Call either it or startRefresh, once.
func (l *lease) skipRefresh() { close(l.refreshDone) }

func (l *lease) refreshLoop() {
	defer close(l.refreshDone)
	leasing.Keep(l.ctx, l.node.Done(), l.ttl, l.Renewed(), func(ctx context.Context) error {
		err := l.extend(ctx)
		if rejected(err) || errors.Is(err, cluster.ErrClosed) {
			l.lose(err)
		}
		return err
	})
	if l.ctx.Err() == nil {
		l.lose(cluster.ErrClosed)
	}
}

// extend refreshes the lease once.
func (l *lease) extend(ctx context.Context) error {
	sent := time.Now()
	err := l.renew(ctx)
	if err == nil {
		l.Renew(sent)
	}
	return err
}

// renew restarts the item's TTL. It also declares a recipe that has been running since before an upgrade.
func (l *lease) renew(ctx context.Context) error {
	_, err := l.node.Apply(ctx, cluster.Expire(l.path, l.ttl).If(l.held()), cluster.Declare(optional(l.recipe)))
	return err
}

// consume returns the operation that gets a write of the holder the room beyond a limit.
func (l *lease) consume() cluster.Op { return cluster.Consume(optional(l.recipe)) }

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

// boundedRelease marks a context whose owner already lets it outlive a stop, so that a release ends with it.
type boundedRelease struct{ context.Context }

// releaseContext returns the context for the write that releases something. Callers release on their way
// out, often because ctx was cancelled, and others wait for the release. The result therefore outlives
// the cancellation of ctx by grace. It keeps a deadline that has not passed yet.
func releaseContext(ctx context.Context, grace time.Duration) (context.Context, context.CancelFunc) {
	if bounded, ok := ctx.(boundedRelease); ok {
		return bounded.Context, func() {}
	}
	detached, stopDeadline := context.WithoutCancel(ctx), context.CancelFunc(func() {})
	if deadline, ok := ctx.Deadline(); ok && time.Now().Before(deadline) {
		detached, stopDeadline = context.WithDeadline(detached, deadline)
	}
	detached, cancel := context.WithCancelCause(detached)
	stop := context.AfterFunc(ctx, func() {
		ctxutil.Sleep(detached, grace)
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
	ctx, cancel := beginRelease(ctx, l)
	defer cancel()
	if done, err := l.resolve(ctx, kind); done {
		return err
	}
	return applyRelease(ctx, kind, append([]cluster.Op{l.removal()}, ops...), l)
}

// beginRelease ends the leases locally, and returns the context for the write that releases them.
func beginRelease(ctx context.Context, leases ...*lease) (context.Context, context.CancelFunc) {
	grace := releaseGrace
	for _, l := range leases {
		live := ctx.Err() == nil
		l.stopRefresh()
		if live && ctx.Err() != nil { // ctx is the lease's own, so the caller has set no limit but the lease
			grace = max(grace, l.Left())
		}
	}
	return releaseContext(ctx, grace)
}

// removal returns the operation that deletes the item. It comes first in a release, so that the other operations may
// end with cluster.DeleteWhenEmpty.
func (l *lease) removal() cluster.Op { return cluster.Remove(l.path).If(l.held()) }

// applyRelease applies ops, which begin with the removals of leases of one node.
func applyRelease(ctx context.Context, kind string, ops []cluster.Op, leases ...*lease) error {
	_, err := leases[0].node.Apply(ctx, ops...)
	if unknown, ok := errors.AsType[*cluster.UnknownOutcome](err); ok {
		for _, l := range leases {
			l.pending.Store(&pendingRelease{unknown.ID, kind})
		}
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
