package cluster

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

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

// attempt runs the function once on a tree. If what it has read is not so any
// more, it returns a newer tree, and there must be another attempt.
func (n *Node) attempt(ctx context.Context, base *tree.Tree, run func(tx *Tx) error) (Result, *tree.Tree, error) {
	tx := newTx(base)
	failure := run(tx)
	if failure == nil {
		failure = tx.problem()
	}
	if failure == nil && len(tx.ops) > 0 {
		return n.commit(ctx, tx)
	}
	result, newer, err := n.confirmReads(ctx, tx)
	if err == nil && newer == nil && failure != nil {
		return Result{}, nil, failure
	}
	return result, newer, err
}

// commit makes the operations under the condition that what was read is so. If
// it is not, it returns a newer tree to try again on.
func (n *Node) commit(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	command := fsm.Transaction{Conditions: tx.conditions(), Operations: tx.ops}
	body, err := fsm.EncodeBody(command)
	if err != nil {
		return Result{}, nil, &Error{Operation: "transaction", Err: err}
	}
	answer, err := n.outbox.write(ctx, body)
	if err != nil {
		return Result{}, nil, &Error{Operation: "transaction", Err: err}
	}
	// A refusal at a place comes from a state that the view was not, since the
	// view would have shown it; but for Create, whose key the view does not know.
	if now := n.Tree(); answer.Code != fsm.CodeOK && answer.At > 0 && now.Revision() != tx.Revision() {
		return Result{}, now, nil
	}
	result, err := resultOf(answer, command)
	return result, nil, err
}

// confirmReads proves that what was read is so at one moment since the call
// began. If it is not, it returns a newer tree to try again on.
func (n *Node) confirmReads(ctx context.Context, tx *Tx) (Result, *tree.Tree, error) {
	now, err := n.Read(ctx)
	if err != nil {
		return Result{}, nil, err
	}
	if !fsm.NewDraft(now).Hold(tx.conditions()) {
		return Result{}, now, nil
	}
	return Result{Revision: now.Revision()}, nil, nil
}

// Between two tries of a transaction the wait is random, up to a bound that
// doubles: of instances that contend one gets through, and then the others. The
// greatest is some commits long.
const (
	backOffFirst = time.Millisecond
	backOffMax   = 16 * time.Millisecond
)

// contention lets the transactions of one instance that have met a conflict go
// on one after the other. They would else get in each other's way, and all but
// one of them run in vain.
type contention chan struct{}

// enter waits for its turn, and returns what ends it. It waits no longer than
// contentionPatience: a function that makes a transaction of its own must not
// wait for itself.
func (c contention) enter(ctx context.Context) (leave func()) {
	timer := time.NewTimer(contentionPatience)
	defer timer.Stop()
	select {
	case c <- struct{}{}:
		return func() { <-c }
	case <-timer.C:
	case <-ctx.Done():
	}
	return func() {}
}

// contentionPatience is some hundred commits long.
const contentionPatience = time.Second

// backOff waits before the next try, or returns why ctx has ended.
func backOff(ctx context.Context, attempt int) error {
	bound := min(backOffFirst<<min(attempt, 10), backOffMax)
	timer := time.NewTimer(rand.N(bound))
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}
