package cluster

import (
	"context"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// DeleteWhenEmpty returns an operation that marks the object at path to be deleted
// as soon as a write or an expiry leaves it without children, in the same revision.
// Use it for a container of short-lived items:
//
//	node.Apply(ctx, Insert(entry, value), Expire(entry, ttl), DeleteWhenEmpty(container))
//
// Up to 8 parents that the same write created are deleted with the object, if they
// have no other children by then. [Persist] removes the mark, and backups omit it.
// The operation fails with [ErrNotFound] if the item does not exist, and with
// [ErrWrongKind] if it is not an object.
//
// It needs feature level 3. Below that level, it is skipped if it is at the end
// of a write with other operations, so that such writes keep working during an
// upgrade. Anywhere else it fails with [ErrLevel].
func DeleteWhenEmpty(path tree.Path) Op { return bareOp(fsm.OpDeleteWhenEmpty, path) }

// skipCleanup drops the DeleteWhenEmpty operations at the end of each branch while
// the cluster does not support them. The other operations keep their positions.
func (n *Node) skipCleanup(ctx context.Context, command fsm.Transaction) fsm.Transaction {
	trim := func(operations []fsm.Operation) []fsm.Operation {
		end := len(operations)
		for end > 1 && operations[end-1].Kind == fsm.OpDeleteWhenEmpty {
			end--
		}
		if end == len(operations) || n.initializedLevel(ctx) >= (fsm.Transaction{Operations: operations[end:]}).Level() {
			return operations
		}
		return operations[:end]
	}
	command.Operations, command.Else = trim(command.Operations), trim(command.Else)
	return command
}

// firstRaiseTime is how long a new leader is given to raise the feature level.
const firstRaiseTime = 500 * time.Millisecond

// initializedLevel returns the cluster's feature level. Level 0 usually means that the
// cluster or the node has just started, so it first waits for a leader, for up to
// Config.LeaderWait, and for that leader's firstRaiseTime.
func (n *Node) initializedLevel(ctx context.Context) fsm.Level {
	if level := n.applied.State().Level; level > 0 {
		return level
	}
	ctx, cancel := context.WithTimeout(ctx, n.cfg.LeaderWait)
	defer cancel()
	defer context.AfterFunc(n.tasks.Context(), cancel)()
	if _, err := n.leadership.await(ctx); err == nil {
		ctx, cancel := context.WithTimeout(ctx, firstRaiseTime-n.leadership.sinceChange())
		defer cancel()
		_, _ = n.applied.Await(ctx, func(s fsm.State) bool { return s.Level > 0 })
	}
	return n.applied.State().Level
}
