package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// checkSpared returns ErrConflict if o would remove an item that o.Spares selects.
func (d *Draft) checkSpared(o protocol.Operation) error {
	if o.Spares == 0 {
		return nil
	}
	item, exists := d.edit.Get(o.Path)
	if !exists || o.Kind == protocol.OpPut && item.Len() == 0 {
		return nil
	}
	return d.checkRecords(o.Path, item, func(path tree.Path, record tree.Item) error {
		if o.Kind == protocol.OpPut && hasMember(o.Value, path[len(o.Path):]) {
			return nil
		}
		return d.checkNotSelected(o.Spares, record)
	})
}

// checkGraftSpares returns ErrConflict if t lacks a temporary item that the draft has at or below root.
func (d *Draft) checkGraftSpares(root tree.Path, t *tree.Tree) error {
	item, exists := d.edit.Get(root)
	if !exists || d.level < protocol.ProtectLevel {
		return nil
	}
	return d.checkRecords(root, item, func(path tree.Path, record tree.Item) error {
		next, kept := t.Get(path)
		if kept && next.Created() == decodeFields(record).created {
			return nil
		}
		return d.checkNotSelected(protocol.SpareTemporary, record)
	})
}

// checkNotSelected returns ErrConflict if the item of record exists, and spare selects it.
func (d *Draft) checkNotSelected(spare protocol.Spare, record tree.Item) error {
	records, l := d.lifetimes.records(), decodeLifetime(record)
	switch {
	case !d.alive(l):
		return nil
	case isTemporary(records, record):
		return protocol.ErrConflict
	case spare == protocol.SpareTemporary:
		return nil
	case l.hasOwners, l.empty == markedObject, has(record, fieldOnLeave):
		return protocol.ErrConflict
	}
	dependents, _ := record.Child(fieldDependents)
	for key := range dependents.Children() {
		// The record of a removed dependent stays until a sweep collects it.
		dependent, listed := d.lifetimes.get(key)
		if listed && d.alive(dependent) {
			return protocol.ErrConflict
		}
		err := d.cost.spend(protocol.CheckCost + pathCost(dependent.path))
		if err != nil {
			return err
		}
	}
	return nil
}
