package cluster

import (
	"context"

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
		if end == len(operations) || n.levels.Initialized(ctx) >= (fsm.Transaction{Operations: operations[end:]}).Level() {
			return operations
		}
		return operations[:end]
	}
	command.Operations, command.Else = trim(command.Operations), trim(command.Else)
	return command
}
