package fsm

import (
	"errors"
	"fmt"

	"example.com/gstate/tree"
)

// An item's on-leave operations run when it is removed by a write, by lease expiry
// or with its owner. They run atomically as part of the cascade, after the item's
// dependents are removed. From ProtectLevel on, one whose item is missing is skipped. After any
// other failure all are dropped, and no caller is there to get the error. They
// cannot register further on-leave operations, so every chain terminates.

const (
	// MaxLeave is the maximum number of on-leave operations of one item. See
	// [OpOnLeave].
	MaxLeave = 64
	// MaxLeaveBytes is the maximum total encoded size of an item's on-leave operations,
	// which are stored as one value.
	MaxLeaveBytes = tree.MaxValueBytes
)

// setOnLeave replaces an item's on-leave operations.
func (d *Draft) setOnLeave(o Operation) error {
	target, err := d.lifetimeAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	at := tree.Path{indexRecords, target.key, fieldOnLeave}
	replaced, _ := d.lifetimes.edit.Get(at)
	d.implied.onLeave.subtract(onLeaveMemory(replaced.Value().Bytes()))
	d.lifetimes.remove(at)
	if len(o.Leave) > 0 {
		encoded := appendOperations(nil, o.Leave)
		d.implied.onLeave.add(onLeaveMemory(encoded))
		d.lifetimes.set(at, tree.BytesValue(encoded))
		if !target.hasCascade {
			d.lifetimes.addToBeneath(target)
		}
	}
	d.lifetimes.cleanUp(target.key)
	return nil
}

// runOnLeave applies encoded on-leave operations atomically and returns their number. They get the
// budget of a full command, starting at cost, the cost of their encoding. What they spend is then
// charged to the cleanup budget.
func (d *Draft) runOnLeave(encoded []byte, cost int64) int {
	if len(encoded) == 0 {
		return 0
	}
	outer := d.cost
	d.cost.spent, d.cost.cleaning = cost, false
	defer func() {
		outer.cleanup = d.cost.cleanup + d.cost.spent
		d.cost = outer
	}()
	err := d.cost.spend(0)
	if err != nil {
		d.reportDroppedLeave(Answer{Code: CodeTooLarge, Results: limitValue(err)}, nil)
		return 0
	}
	decoder := decoder{rest: encoded}
	operations := decodeList(&decoder, MaxLeave, decodeFlatOperation)
	d.lifetimes.must(decoder.end())
	undo, before := d.savepoint()
	var added []scope
	for i, operation := range operations {
		_, err = d.operateWithinBudget(operation)
		switch {
		case err == nil:
			added = d.appendAdded(added, &operation)
		case d.level < ProtectLevel || !errors.Is(err, tree.ErrNotFound):
			undo()
			d.reportDroppedLeave(Answer{Code: codeOf(err), At: uint32(i + 1), Results: limitValue(err)}, operations)
			return len(operations)
		case !operation.OfWritten():
			d.written = operation.Path // or a following lifetime would go to an earlier operation's item
		}
	}
	if !d.cost.enforced {
		return len(operations)
	}
	rejection, failed := d.checkQuotas(operations, added, before, d.onLeaveExcuse, 0, false)
	if failed {
		undo()
		d.reportDroppedLeave(rejection, operations)
	}
	return len(operations)
}

// reportDroppedLeave reports on-leave operations that were dropped, with the rejection that a write of them would get.
func (d *Draft) reportDroppedLeave(rejection Answer, operations []Operation) {
	if d.onDroppedLeave != nil {
		d.onDroppedLeave(rejection.Explain(Transaction{Operations: operations}))
	}
}

// forOnLeave returns the quota that applies to on-leave operations. It is higher than q because no caller
// can repeat them, and a full quota must not suppress a record of an item's removal. It is
// finite because on-leave operations would otherwise bypass quotas.
func (q Quota) forOnLeave() Quota {
	widen := func(limit, slack uint64) uint64 {
		if limit == 0 {
			return 0
		}
		return 2*min(limit, 1<<62) + slack
	}
	return Quota{Items: widen(q.Items, 1024), Bytes: widen(q.Bytes, 64<<10), Children: widen(q.Children, 1024)}
}

// validateOnLeave checks the number, kinds and size of the on-leave operations in o.
func (o Operation) validateOnLeave(from provenance) error {
	if n := len(o.Leave); n > MaxLeave {
		return fmt.Errorf("%w: %d on-leave operations, the limit is %d", tree.ErrTooLarge, n, MaxLeave)
	}
	for _, operation := range o.Leave {
		if !operation.Kind.allowedOnLeave() {
			return fmt.Errorf("%w: %v is not allowed as an on-leave operation", tree.ErrInvalid, operation.Kind)
		}
	}
	if err := validateOperations("on-leave operation", o.Leave, from); err != nil {
		return err
	}
	if n := len(appendOperations(nil, o.Leave)); n > MaxLeaveBytes {
		return fmt.Errorf("%w: on-leave operations have %d bytes, the limit is %d", tree.ErrTooLarge, n, MaxLeaveBytes)
	}
	return nil
}
