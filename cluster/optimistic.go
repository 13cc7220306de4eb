package cluster

import (
	"context"
	"errors"
	"fmt"
	"math"
	"time"

	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/cluster/internal/writes/prepare"
	"example.com/gstate/cluster/internal/writes/turns"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Transact runs an optimistic, strictly serializable transaction, like etcd's STM.
// It calls run on this node's committed state, and submits the operations as one atomic
// write, conditional on everything that run has read being unchanged. After a
// conflict it calls run again on a newer state, so run must be safe to repeat. A
// transaction can read at most 4,096 items and queries.
//
// Only reads through tx are validated. Any other read of the node also shows committed data, which
// may be newer than that of tx, even at a path that run has also read through tx.
//
// Transactions that compete for an item take turns, on whichever nodes they run, and each needs a
// commit of its own. A run that takes longer than 250 ms loses its turn. To change a single item
// that many callers compete for, [Ref.Update] is several times faster.
//
// Turns begin after a conflict, and end 250 ms after the contention. A follower or a mirror gets as many as the leader.
// A node's callers share its turns, so those on the node with the most callers wait longest. A run that has lost its
// turn commits only if nobody has written meanwhile. A node that is slow or dies during its turn delays the other nodes
// by at most 500 ms. A slow call delays the later calls on its item, and frequent rejections, for example by a quota,
// slow down all callers that compete for it. Other writes take no turns, so a loop of [Put] or [Add] on the item can
// keep a transaction from committing.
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
	return n.transact(ctx, optimisticCall{run: run})
}

// updateItem is like Transact for a function that reads and writes only the item at path, and evaluates
// its conditions before it writes. That function may see the result of this node's pending calls of
// updateItem for the same path, so that they all share one commit.
func (n *Node) updateItem(ctx context.Context, path tree.Path, run func(tx *Tx) error) (Result, error) {
	return n.transact(ctx, optimisticCall{run: run, next: turns.Attempt{Update: true, Item: path}})
}

func (n *Node) transact(ctx context.Context, call optimisticCall) (Result, error) {
	call.node, call.current = n, unknownRevision
	defer call.leave()
	for {
		if result, done, err := call.attempt(ctx); done {
			return result, err
		}
		if err := call.await(ctx); err != nil {
			return Result{}, &Error{Operation: "transaction", Revision: n.Tree().Revision(), Err: fmt.Errorf("%w: %w", ErrConflict, err)}
		}
	}
}

const unknownRevision = math.MaxUint64

// optimisticCall is the state of one call of Transact or updateItem. Only the caller's goroutine uses it.
// The call alternates between attempt and await, and makes each attempt in one of three states:
//
//   - Unqueued (place == nil, slot == nil). The attempt runs on the node's tree. A call begins in this state,
//     and returns to it after a run that was slow, or that has no writes and must be confirmed.
//   - In a turn (place != nil, slot != nil). The turn's later calls wait until this one writes, awaits or leaves.
//   - Without a turn (place != nil, slot == nil), because no key is contended, no leader is known or the node is
//     closing. The attempt runs on the node's tree after a back-off.
//
// Invariants:
//
//   - At most one write is in flight, and another attempt follows only if that write was certainly not applied.
//   - Each write is conditional on all reads of the run that produced it, so no result depends on a turn.
//   - A run sees pending writes only if slot != nil && next.Update. Neither the error of such a run nor the state
//     machine's rejection of its write reaches the caller: the call runs again instead.
//   - next.First is never cleared. Once it is set, each run sees only committed data.
//   - unsent != nil only between an unqueued attempt and the next attempt. It ran on committed data, and has writes.
//   - contended is empty when an attempt begins. place keeps the keys of earlier attempts.
type optimisticCall struct {
	node *Node
	run  func(tx *Tx) error
	// place is nil until the call needs a turn. slot is nil unless the current attempt is part of one.
	place *turns.Call
	slot  *turns.Slot
	// contended lists the paths for which the next attempt needs a turn.
	contended []tree.Path
	// unsent is an attempt that waits for its turn, and need not run again while its reads hold.
	unsent *Tx
	// waits counts the calls of await.
	waits int
	// current is a revision that the cluster had during the call, or unknownRevision. A tree from that
	// revision on has all writes that were acknowledged before the call began.
	current uint64
	// next says which turn the next attempt needs, and which writes of that turn it can follow.
	next turns.Attempt
}

// slow reports whether the last run took too long for a turn.
func (c *optimisticCall) slow() bool { return c.next.Took > turns.MaxRun }

// attempt runs the transaction once. Unless it reports that the call is done, the caller must await and retry.
func (c *optimisticCall) attempt(ctx context.Context) (_ Result, done bool, _ error) {
	if tx := c.unsent; tx != nil {
		c.unsent = nil
		if after, ok := tx.applyTo(c.expected()); ok {
			return c.submit(ctx, tx, after)
		}
		if c.next.Reads = tx.conflictKeys(); c.slot != nil && !c.slot.Admits(c.next) {
			return Result{}, false, nil
		}
	}
	unconfirmed := c.node.applied.Unconfirmed()
	tx, failure := c.execute()
	writes := failure == nil && len(tx.ops) > 0
	switch {
	case unconfirmed: // the revisions that the function has read may mean other data in the cluster
		err := c.node.awaitConfirmed(ctx, writes)
		return Result{}, err != nil, err
	case tx.needsCommitted, !writes && tx.followsPending():
		c.next.First = true
		return Result{}, false, nil
	case !writes:
		return c.confirm(ctx, tx, failure)
	}
	for i := range tx.ops {
		if o := &tx.ops[i]; o.Kind != protocol.OpDeclare && !o.OfWritten() {
			c.contended = c.node.contended.AppendChanged(c.contended, o.Path, tx.base, tx.draft)
		}
	}
	if len(c.contended) > 0 && c.place == nil && !c.slow() {
		c.unsent, c.next.Reads = tx, nil
		return Result{}, false, nil
	}
	if c.slot == nil {
		return c.submit(ctx, tx, tx.draft)
	}
	after, ok := tx.applyTo(c.slot.Expected)
	if !ok {
		c.next.First = true
		return Result{}, false, nil
	}
	return c.submit(ctx, tx, after)
}

// expected returns the tree to which the cluster would probably apply a write of the current attempt.
func (c *optimisticCall) expected() *tree.Tree {
	if c.slot != nil {
		return c.slot.Expected
	}
	return c.node.Tree()
}

// execute calls the transaction's function, and returns its error.
func (c *optimisticCall) execute() (*Tx, error) {
	n := c.node
	committed := n.Tree()
	if c.slot != nil {
		committed = c.slot.Committed
	}
	base := committed
	if c.slot != nil && c.slot.FollowsUpdates(c.next) {
		base = c.slot.Expected
	}
	tx := newTx(base, committed.Revision(), n.applied.State)
	began := time.Now()
	failure := c.run(tx)
	c.next.Took = time.Since(began)
	tx.fitSearches()
	if failure == nil && tx.err != nil { // an invalid read
		failure = &Error{Operation: "transaction", Err: tx.err}
	}
	return tx, failure
}

// submit sends the transaction's operations, conditional on its reads. after is their expected result.
func (c *optimisticCall) submit(ctx context.Context, tx *Tx, after *fsm.Draft) (_ Result, done bool, _ error) {
	if c.slot != nil {
		ctx = c.slot.Write(ctx, after.Tree(), tx.readKeys())
	}
	command := protocol.Transaction{Conditions: tx.conditions(), Operations: tx.ops}
	answer, err := c.node.send(ctx, &prepare.Write{Command: command, Declarations: tx.declared})
	if tx.followsPending() && isRefusal(err) {
		c.next.First = true // the write may be invalid only because of data that is never committed
		return Result{}, false, nil
	} else if err != nil {
		return Result{}, true, &Error{Operation: "transaction", Err: err}
	}
	c.current = min(c.current, c.node.Tree().Revision())
	// If a condition or operation failed, the state must differ from the view, which
	// would otherwise have shown the failure. The exception is Create, whose key the
	// view does not know. Nor does it know lifetimes, recipes and all limits, and a retry
	// would only be refused for them again.
	at := int(answer.At) - 1
	overLimit := answer.Code == protocol.CodeQuota || answer.Code == protocol.CodeTooLarge && (len(answer.Results) > 0 || at < len(command.Conditions))
	unforeseeable := overLimit || answer.Code == protocol.CodeRecipeInUse || answer.Code == protocol.CodeInArray
	switch stale := at >= 0 && !unforeseeable; {
	case answer.Code == protocol.CodeOK:
	case stale && (tx.followsPending() || c.node.Tree().Revision() != tx.committed):
		if c.next.Reads = tx.conflictKeys(); at < len(command.Conditions) {
			c.contended = append(c.contended, turns.KeyOf(command.Conditions[at]))
		}
		return Result{}, false, nil
	case tx.followsPending():
		c.next.First = true
		return Result{}, false, nil
	}
	result, err := resultOf(answer, command)
	return result, true, err
}

// isRefusal reports whether this node has refused to send a write because of its content.
func isRefusal(err error) bool {
	return !errors.Is(err, ErrOutcomeUnknown) && (errors.Is(err, ErrTooLarge) || errors.Is(err, ErrInvalid) || errors.Is(err, ErrWrongKind))
}

// confirm ends an attempt that writes nothing, unless its reads were stale when the call began. After one
// linearizable read the node's tree is new enough, so writers cannot starve the call.
func (c *optimisticCall) confirm(ctx context.Context, tx *Tx, failure error) (_ Result, done bool, _ error) {
	c.leave()
	if errors.Is(failure, nodehook.ErrUnchanged) {
		return Result{}, true, failure
	}
	revision := tx.committed
	if revision < c.current {
		now, err := c.node.Read(ctx)
		if err != nil {
			return Result{}, true, err
		}
		if c.current, revision = now.Revision(), now.Revision(); !tx.repeatsOn(now) {
			return Result{}, false, nil
		}
	}
	if failure != nil {
		return Result{}, true, failure
	}
	return Result{Revision: revision}, true, nil
}

// await blocks until the next attempt may start, or returns the cause of ctx.
func (c *optimisticCall) await(ctx context.Context) error {
	if c.slow() {
		c.leave() // its turns would only delay the others
	} else if c.place == nil && len(c.contended) > 0 {
		c.place = c.node.turns.NewCall()
	}
	if c.place != nil {
		c.slot = c.place.Await(ctx, c.contended, c.next)
	}
	if c.slot == nil {
		ctxutil.Sleep(ctx, turns.Backoff(c.waits))
	}
	c.contended = nil
	c.waits++
	return context.Cause(ctx)
}

func (c *optimisticCall) leave() {
	if c.place != nil {
		c.place.Leave()
		c.place, c.slot = nil, nil
	}
}
