package fsm

import (
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// OpDeleteWhenEmpty marks an object in its lifetime record. Removing the object's
// last child puts it on Draft.emptied, and it is deleted after the command's last
// operation if it is still empty. The parents that were created with the object
// get a weaker mark, so that they are deleted with it but never by a client's own
// removal of another child.

// fieldEmpty is the field of a lifetime record that holds its emptyMark.
const fieldEmpty = "empty"

// emptyMark specifies when an object without children is deleted.
type emptyMark int64

const (
	unmarked emptyMark = 0
	// markedParent objects are deleted when their last child was a marked object.
	markedParent emptyMark = 1
	// markedObject objects are deleted regardless of what their last child was.
	markedObject emptyMark = 2
)

// deleteWhenEmpty applies OpDeleteWhenEmpty.
func (d *Draft) deleteWhenEmpty(o protocol.Operation) error {
	item, err := d.itemAt(o.Kind, o.Path)
	if err != nil {
		return err
	}
	if item.Kind() != tree.Object {
		return fmt.Errorf("%w: cannot apply %v to an item of kind %v", protocol.ErrWrongKind, o.Kind, item.Kind())
	}
	d.mark(o.Path, item, markedObject)
	d.noteEmptied(o.Path)
	for n := len(o.Path) - 1; n > 0 && n >= len(o.Path)-protocol.MaxMarkedParents; n-- {
		parent, _ := d.edit.Get(o.Path[:n])
		if parent.Created() <= d.edit.Revision() || !d.mark(o.Path[:n], parent, markedParent) {
			break
		}
	}
	return nil
}

// mark raises the mark of the item at path, and reports whether it was lower.
func (d *Draft) mark(path tree.Path, item tree.Item, mark emptyMark) bool {
	d.cost.charge(protocol.RecordCost + 4*pathCost(path))
	record, stored := d.lifetimes.current(path, item.Created())
	if record.empty >= mark {
		return false
	}
	record.empty = mark
	if stored && !record.compact {
		d.lifetimes.set(tree.Path{indexRecords, record.key, fieldEmpty}, tree.IntValue(int64(mark)))
	} else {
		d.lifetimes.expand(record, stored)
	}
	return true
}

// noteEmptiedBy records the object whose last child o may have removed.
func (d *Draft) noteEmptiedBy(o protocol.Operation) {
	switch o.Kind {
	case protocol.OpRemove, protocol.OpDelete:
		d.noteEmptied(o.Path[:len(o.Path)-1])
	case protocol.OpReplace, protocol.OpPut:
		d.noteEmptied(o.Path)
	}
}

// noteEmptied records the item at path for deleteEmptied, if it is an empty object.
func (d *Draft) noteEmptied(path tree.Path) {
	if _, empty := d.emptyObject(path); empty && !d.view {
		d.emptied = append(d.emptied, path)
	}
}

// emptyObject returns the item at path, and reports whether it is an empty object other than the
// root.
func (d *Draft) emptyObject(path tree.Path) (tree.Item, bool) {
	item, ok := d.edit.Get(path)
	return item, ok && len(path) > 0 && item.Kind() == tree.Object && item.Len() == 0
}

// deleteEmptied deletes the marked objects that the current change has emptied, and
// their marked parents.
func (d *Draft) deleteEmptied() {
	if len(d.emptied) == 0 {
		return
	}
	defer d.cost.restoreMode(d.cost.enterCleanup())
	for _, path := range d.emptied {
		top := len(path) - protocol.MaxMarkedParents
		for least := markedObject; len(path) >= top && d.deleteIfMarked(path, least); least = markedParent {
			path = path[:len(path)-1]
		}
	}
	d.emptied = nil
}

// deleteIfMarked deletes the item at path if it is an empty object with at least the given mark,
// and reports whether it did. It never deletes an array element, because that would renumber the
// others.
func (d *Draft) deleteIfMarked(path tree.Path, least emptyMark) bool {
	item, empty := d.emptyObject(path)
	if !empty {
		return false
	}
	d.cost.charge(protocol.CheckCost + pathCost(path))
	record, ok := d.lifetimes.at(path)
	parent, _ := d.edit.Get(path[:len(path)-1])
	if !ok || record.created != item.Created() || record.empty < least || parent.Kind() != tree.Object {
		return false
	}
	d.cost.charge(protocol.OperationCost)
	d.lifetimes.end(record, ReasonKeeper)
	d.noteFinished(path, item)
	d.lifetimes.must(d.edit.Remove(path))
	d.dropDeclarations(protocol.Operation{Kind: protocol.OpRemove, Path: path})
	return true
}

// DeletedWhenEmpty reports whether the item at path has the mark of [protocol.OpDeleteWhenEmpty].
func (s State) DeletedWhenEmpty(path tree.Path) bool {
	record := decodeLifetime(s.recordAt(path))
	return record.empty == markedObject && s.alive(record)
}
