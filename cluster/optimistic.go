package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Transact runs an optimistic, strictly serializable transaction, like etcd's STM.
// It calls run on this node's local state, and submits the operations as one atomic
// write, conditional on everything that run has read being unchanged. After a
// conflict it calls run again on a newer state, so run must be safe to repeat. A
// transaction can read at most 4,096 items and queries.
//
// If run returns an error, nothing is written. Transact confirms with a
// linearizable read that run saw current data, retrying if it did not, and then
// returns that error unchanged. A read-only transaction is confirmed in the same
// way.
//
// Transact blocks until it finishes or ctx is done, and otherwise fails as
// [Node.Apply] does. If ctx is done between attempts, nothing was applied, and the
// error matches both [ErrConflict] and the cause of ctx.
func (n *Node) Transact(ctx context.Context, run func(tx *Tx) error) (Result, error) {
	result, base, err := n.attempt(ctx, n.Tree(), run)
	if base == nil {
		return result, err
	}
	defer n.contention.enter(ctx)()
	for attempt := 0; base != nil; attempt++ {
		if err := backOff(ctx, attempt); err != nil {
			return Result{}, &Error{Operation: "transaction", Revision: base.Revision(), Err: fmt.Errorf("%w: %w", ErrConflict, err)}
		}
		result, base, err = n.attempt(ctx, n.Tree(), run)
	}
	return result, err
}

// attempt calls run once on base. If its reads turn out to be stale,
// attempt returns a newer tree, and the caller must retry.
func (n *Node) attempt(ctx context.Context, base *tree.Tree, run func(tx *Tx) error) (Result, *tree.Tree, error) {
	tx := newTx(base, func() fsm.Level { return n.levels.Initialized(ctx) })
	failure := run(tx)
	if failure == nil && tx.err != nil { // an invalid read
		failure = &Error{Operation: "transaction", Err: tx.err}
	}
	if failure == nil && len(tx.ops) > 0 {
		return n.submitTransaction(ctx, tx)
	}
	result, newer, err := n.confirmReads(ctx, tx)
	if err == nil && newer == nil && failure != nil {
		return Result{}, nil, failure
	}
	return result, newer, err
}

// submitTransaction submits the transaction's operations, conditional on its reads. After a
// conflict it returns a newer tree to retry on.
func (n *Node) submitTransaction(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	original := n.skipCleanup(ctx, fsm.Transaction{Conditions: tx.conditions(), Operations: tx.ops})
	command := n.expandPuts(ctx, original)
	body, err := fsm.EncodeBody(command)
	if err == nil {
		err = n.admit(ctx, command)
	}
	var answer fsm.Answer
	if err == nil {
		answer, err = n.submit(ctx, fsm.KindApply, body)
	}
	if err != nil {
		return Result{}, nil, &Error{Operation: "transaction", Err: err}
	}
	// If a condition or operation failed, the state must differ from the view, which
	// would otherwise have shown the failure. The exception is Create, whose key the
	// view does not know. Nor does it know all limits, and a retry would only exceed
	// them again at the same cost.
	overLimit := answer.Code == fsm.CodeTooLarge && (len(answer.Results) > 0 || int(answer.At) <= len(command.Conditions))
	if now := n.Tree(); answer.Code != fsm.CodeOK && !overLimit && answer.At > 0 && now.Revision() != tx.Revision() {
		return Result{}, now, nil
	}
	result, err := resultOf(collapsePuts(answer, command, original), original)
	return result, nil, err
}

// confirmReads checks the transaction's reads against a linearizable read. If they
// are stale, it returns a newer tree to retry on.
func (n *Node) confirmReads(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	now, err := n.Read(ctx)
	if err != nil {
		return Result{}, nil, err
	}
	if !tx.readsHold(now) {
		return Result{}, now, nil
	}
	return Result{Revision: now.Revision()}, nil, nil
}

// A transaction retries after a random backoff with a doubling bound, so that one
// of the contending nodes gets through. The maximum is a few commit latencies.
const (
	backOffFirst = time.Millisecond
	backOffMax   = 16 * time.Millisecond
)

// contention serializes the retries of one node's conflicting transactions.
// Otherwise they would keep conflicting with each other, and all but one would run
// in vain.
type contention chan struct{}

// enter waits for the caller's turn, and returns the function that ends it. It
// waits at most contentionTimeout, so that a nested transaction does not deadlock.
func (c contention) enter(ctx context.Context) (leave func()) {
	select {
	case c <- struct{}{}:
		return func() { <-c }
	case <-time.After(contentionTimeout):
	case <-ctx.Done():
	}
	return func() {}
}

// contentionTimeout bounds the wait for a turn. It is the duration of a few hundred commits.
const contentionTimeout = time.Second

// backOff waits before the next attempt, or returns the cause of ctx.
func backOff(ctx context.Context, attempt int) error {
	bound := min(backOffFirst<<min(attempt, 10), backOffMax)
	lifecycle.Sleep(ctx, rand.N(bound))
	return context.Cause(ctx)
}
