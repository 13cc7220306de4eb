package fsm

import (
	"cmp"
	"errors"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// operateWithinLimits applies operation i of a command, if the cluster settings and
// the budget allow it.
func (d *Draft) operateWithinLimits(operations []protocol.Operation, i int, run *setRun) (result tree.Value, err error) {
	if limits := d.limits(); limits != (Settings{}) {
		used := Settings{CommandBytes: d.size, Operations: len(operations)}
		if d.staged {
			used = Settings{}
		}
		if err := protocol.CheckSettings(limits, operations[i], used); err != nil {
			return tree.Value{}, err
		}
	}
	return d.operateWithinBudget(run.next(d, operations[i:]))
}

// operateWithinBudget applies o unless checkProtection or keptBy refuses it, or the command has exceeded MaxCost. A removal
// is exempt from that limit, except when it has to examine lifetimes that the same change created.
func (d *Draft) operateWithinBudget(o protocol.Operation) (result tree.Value, err error) {
	if removal := o.Kind == protocol.OpRemove || o.Kind == protocol.OpDelete; !removal || len(d.newRecords) > 0 {
		if err := d.cost.spend(0); err != nil {
			return tree.Value{}, err
		}
	}
	kept, err := d.keptBy(&o)
	err = cmp.Or(d.checkProtection(o, kept), err)
	switch {
	case err != nil:
		return tree.Value{}, err
	case len(kept) > 0:
		return tree.Value{}, d.putAround(o, kept)
	}
	return d.operate(o)
}

// limitValue encodes a *LimitError for Answer.Results. It returns nil for other
// errors.
func limitValue(err error) []tree.Value {
	e, ok := errors.AsType[*protocol.LimitError](err)
	if !ok {
		return nil
	}
	return []tree.Value{tree.ObjectValue(map[string]tree.Value{
		"setting": tree.StringValue(e.Setting), "has": tree.IntValue(e.Has), "limit": tree.IntValue(e.Limit),
	})}
}
