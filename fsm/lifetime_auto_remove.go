package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Expelled describes an item that was removed automatically, because its lease
// expired or its owning item or session went away.
type Expelled struct {
	// Path is the path of the removed item.
	Path tree.Path
	// Revision is the revision that removed the item.
	Revision uint64
	// Reason is ReasonLease, ReasonSession or ReasonKeeper.
	Reason Reason
}

// autoRemove removes an existing item and its descendants, and records the removal as
// automatic.
func (d *Draft) autoRemove(path tree.Path, reason Reason) {
	d.reasons = d.reasons.With(reason)
	d.noteRemovedBy(protocol.Operation{Kind: protocol.OpRemove, Path: path})
	d.lifetimes.must(d.edit.Remove(path))
	d.expelled = append(d.expelled, Expelled{Path: path, Revision: d.edit.Revision() + 1, Reason: reason})
	d.dropDeclarations(protocol.Operation{Kind: protocol.OpRemove, Path: path})
	d.endRemovedBeneath(path)
	d.endRemovedNew(path)
	d.noteEmptied(path[:len(path)-1])
}
