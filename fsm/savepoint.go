package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// savepoint sets a savepoint. It returns a function that rolls back to it, and the
// tree's mark.
func (d *Draft) savepoint() (undo func(), present tree.Mark) {
	mark, held := d.edit.Mark(), d.lifetimes.edit.Mark()
	newRecords, expelled := len(d.newRecords), len(d.expelled)
	settings, emptied, implied := d.settings, len(d.emptied), d.implied
	recipes, manyRecipes := len(d.removed.recipes), len(d.removed.manyRecipes)
	return func() {
		d.removed.recipes, d.removed.manyRecipes = d.removed.recipes[:recipes], d.removed.manyRecipes[:manyRecipes]
		d.edit.Rollback(mark)
		d.lifetimes.edit.Rollback(held)
		d.newRecords, d.expelled = d.newRecords[:newRecords], d.expelled[:expelled]
		d.settings, d.emptied, d.implied = settings, d.emptied[:emptied], implied
	}, mark
}

// After a savepoint, a write copies every page on its paths again, which costs more than a small write itself.
// A single operation is atomic without one. So are the most frequent transactions, such as a value with its TTL
// and the acknowledgement of a task, because only their first operation can fail.

// maxInfallible is the length of the longest transaction that onlyFirstCanFail examines.
const maxInfallible = 6

// onlyFirstCanFail reports whether all operations are certain to succeed if the first one does, provided
// that MaxCost does not stop them. That exemption makes the result a rule of InfallibleLevel.
func (d *Draft) onlyFirstCanFail(operations []protocol.Operation) bool {
	if d.level < protocol.InfallibleLevel || len(operations) < 2 || len(operations) > maxInfallible {
		return false
	}
	first := operations[0]
	stores := len(first.Path) > 0 && slices.Contains([]protocol.OperationKind{protocol.OpSet, protocol.OpInsert, protocol.OpUpdate, protocol.OpReplace, protocol.OpPut, protocol.OpCreate}, first.Kind)
	for i, o := range operations[1:] {
		switch o.Kind {
		case protocol.OpDeclare: // already admitted
		case protocol.OpExpire, protocol.OpEphemeral:
			if !stores || !o.OfWritten() && !o.Path.Equal(first.Path) {
				return false
			}
			// The first operation turns no ancestor of its item into an array.
			if d.level >= protocol.ProtectLevel && d.inArray(first.Path) {
				return false
			}
		case protocol.OpRemove, protocol.OpDelete:
			if o.Spares > 0 || first.Kind != protocol.OpRemove && first.Kind != protocol.OpDelete || o.Kind == protocol.OpRemove && !d.outlasts(o.Path, operations[:i+1]) {
				return false
			}
		default:
			return false
		}
	}
	return true
}

// outlasts reports whether an item exists at path after the given removals and declarations.
func (d *Draft) outlasts(path tree.Path, removals []protocol.Operation) bool {
	_, exists := d.edit.Get(path)
	return exists && !slices.ContainsFunc(removals, func(o protocol.Operation) bool { return o.Kind != protocol.OpDeclare && path.HasPrefix(o.Path) })
}
