package cluster

import (
	"fmt"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Once returns operations that insert the value true at marker and apply ops, unless an item exists at marker
// at that point of the write. In that case they change nothing, and the rest of the write is still applied.
// Use it to drop a duplicate from a write that must not fail because of it. Delete the marker to allow ops again.
//
// Pass the whole result, in order, to any write. Its first operation is that for the marker, and [Result.Value]
// is null for operations that were dropped. Only Once may write the marker. The write fails with [ErrInvalid] if
// one of ops has a condition, is a declaration or comes from Once.
//
// Once works at every feature level. The writing node predicts whether the marker exists, and sends the write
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

// skip replaces the result of [Once] at the start of ops by operations that change nothing, and fail if the
// marker is missing. The other operations of the write keep their positions.
func skip(ops []Op) {
	present := Update(ops[0].operation.Path, true)
	present.conditions, present.err = ops[0].conditions, ops[0].err
	for i := range min(ops[0].guards+1, len(ops)) {
		ops[i], present.conditions = present, nil
	}
}

func isOnce(op Op) bool { return op.guards > 0 }

// maxOnceAttempts bounds how often a write is sent while other writes keep changing its markers.
const maxOnceAttempts = 64

// oncePosition identifies the first operation of a result of Once in a Transaction.
type oncePosition struct {
	inElse bool
	index  int
}

// predictOnce returns t without the effects of each Once whose marker is expected to exist in the given tree.
// known overrides the expectation.
func (t Transaction) predictOnce(on *tree.Tree, known map[oncePosition]bool) Transaction {
	predict := func(ops []Op, inElse bool) []Op {
		if !slices.ContainsFunc(ops, isOnce) {
			return ops
		}
		ops = slices.Clone(ops)
		written := map[string]bool{} // whether the markers exist that earlier operations have changed
		for i, op := range ops {
			if kind := op.operation.Kind; kind == fsm.OpRemove || kind == fsm.OpDelete {
				written[op.operation.Path.String()] = false
			}
			if !isOnce(op) {
				continue
			}
			marker := op.operation.Path.String()
			exists, ok := known[oncePosition{inElse, i}]
			if !ok {
				exists, ok = written[marker]
			}
			if !ok {
				_, exists = on.Get(op.operation.Path)
			}
			if written[marker] = true; exists {
				skip(ops[i:])
			}
		}
		return ops
	}
	t.Then, t.Else = predict(t.Then, false), predict(t.Else, true)
	return t
}

// mispredicted reports whether the prediction of t was rejected at a Once, and if so corrects known.
func (t Transaction) mispredicted(answer fsm.Answer, command fsm.Transaction, known map[oncePosition]bool) bool {
	ops, at := t.Then, int(answer.At)-1-len(command.Conditions)
	if answer.Else {
		ops = t.Else
	}
	if answer.Code != fsm.CodeExists && answer.Code != fsm.CodeNotFound || at < 0 || at >= len(ops) || !isOnce(ops[at]) {
		return false
	}
	known[oncePosition{answer.Else, at}] = answer.Code == fsm.CodeExists
	return true
}

// resolveOnce returns ops, which start with a result of Once, as they apply to the transaction's view.
func (tx *Tx) resolveOnce(ops []Op) []Op {
	tx.readItem(ops[0].operation.Path, fsm.CondUnmodified)
	if _, exists := tx.draft.Get(ops[0].operation.Path); exists {
		ops = slices.Clone(ops)
		skip(ops)
	}
	return ops
}
