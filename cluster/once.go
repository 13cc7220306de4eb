package cluster

import (
	"fmt"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Once returns operations that insert the value true at marker and apply ops, unless an item exists at marker
// at that point of the write. In that case they change nothing, and the rest of the write is still applied.
// Use it to drop a duplicate from a write that must not fail because of it. Delete the marker to allow ops again.
//
// Pass the whole result, in order, to any write. Its first operation is that for the marker, and [Result.Value]
// is null for operations that were dropped. Only Once may write the marker. The write fails with [ErrInvalid] if
// one of ops has a condition, is a declaration or comes from Once. A condition that [Op.If] adds to an operation
// of the result guards the whole write, even if that operation is dropped.
//
// The writing node predicts whether the marker exists, and sends the write
// again if the cluster finds otherwise.
func Once(marker tree.Path, ops ...Op) []Op {
	first := Insert(marker, true)
	first.guards = len(ops)
	for _, op := range ops {
		if len(op.conditions) > 0 || op.declaration != nil || op.guards > 0 {
			first.err = fmt.Errorf("%w: %v in Once cannot have conditions, be a declaration or come from Once", ErrInvalid, op.operation.Kind)
		} else if op.err != nil {
			first.err = op.err // also if op is dropped
		}
	}
	if len(ops) == 0 {
		return []Op{Put(marker, true)}
	}
	return append([]Op{first}, ops...)
}

// resolveOnce returns ops, which start with a result of Once, as they apply to the transaction's view. The marker joins
// the read set, so no prediction is needed. Dropped operations keep their positions as updates that change nothing.
func (tx *Tx) resolveOnce(ops []Op) []Op {
	first := ops[0]
	tx.readItem(first.operation.Path, protocol.CondUnmodified)
	if _, exists := tx.draft.Get(first.operation.Path); !exists {
		return ops
	}
	ops = slices.Clone(ops)
	present := Update(first.operation.Path, true)
	for i := range min(first.guards+1, len(ops)) {
		present.conditions, present.err = ops[i].conditions, ops[i].err
		ops[i] = present
	}
	return ops
}
