package fsm

import (
	"errors"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// setOnLeave replaces an item's on-leave operations.
func (d *Draft) setOnLeave(o protocol.Operation) error {
	target, err := d.lifetimeAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	at := tree.Path{indexRecords, target.key, fieldOnLeave}
	replaced, _ := d.lifetimes.edit.Get(at)
	d.implied.onLeave.Subtract(protocol.OnLeaveMemory(replaced.Value().Bytes()))
	d.lifetimes.remove(at)
	if len(o.Leave) > 0 {
		encoded := protocol.AppendOperations(nil, o.Leave)
		d.implied.onLeave.Add(protocol.OnLeaveMemory(encoded))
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
		d.reportDroppedLeave(protocol.Answer{Code: protocol.CodeTooLarge, Results: limitValue(err)}, nil)
		return 0
	}
	decoder := protocol.Decoder{Rest: encoded}
	operations := protocol.ReadList(&decoder, MaxLeave, protocol.DecodeFlatOperation)
	d.lifetimes.must(decoder.End())
	undo, before := d.savepoint()
	var added []scope
	for i, operation := range operations {
		_, err = d.operateWithinBudget(operation)
		switch {
		case err == nil:
			added = d.appendAdded(added, &operation)
		case d.level < protocol.ProtectLevel || !errors.Is(err, tree.ErrNotFound):
			undo()
			d.reportDroppedLeave(protocol.Answer{Code: protocol.CodeOf(err), At: uint32(i + 1), Results: limitValue(err)}, operations)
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
func (d *Draft) reportDroppedLeave(rejection protocol.Answer, operations []protocol.Operation) {
	if d.onDroppedLeave != nil {
		d.onDroppedLeave(rejection.Explain(protocol.Transaction{Operations: operations}))
	}
}

// quotaForOnLeave returns the quota that applies to on-leave operations. It is higher than q because no caller
// can repeat them, and a full quota must not suppress a record of an item's removal. It is
// finite because on-leave operations would otherwise bypass quotas.
func quotaForOnLeave(q Quota) Quota {
	widen := func(limit, slack uint64) uint64 {
		if limit == 0 {
			return 0
		}
		return 2*min(limit, 1<<62) + slack
	}
	return Quota{Items: widen(q.Items, 1024), Bytes: widen(q.Bytes, 64<<10), Children: widen(q.Children, 1024)}
}

// onLeaveCost returns the cost of decoding and building stored on-leave operations.
func onLeaveCost(encoded []byte) int64 {
	if len(encoded) == 0 {
		return 0
	}
	e := protocol.Estimator{Rest: encoded}
	e.OnLeave()
	return e.Cost + int64(len(encoded))*protocol.ByteCost
}
