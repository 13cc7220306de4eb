package tree

import "math"

// treeDiff is what a write of Internals.JournalDiff has in place of a value. It is not encoded.
type treeDiff struct {
	before *record
	after  *Tree
	// bytes estimates the memory of the items that only before has.
	bytes int
}

// JournalDiff replaces the journal entries since m, which must be those of one committed change, by one
// that records how the draft differs from m. That entry retains both trees. Its encoding can be undone, but
// not redone. JournalDiff also covers [Edit.Restore], and a change that exceeded Internals.LimitJournal. It takes
// time proportional to the differences, and does nothing if the draft kept no journal at m.
func (internals) JournalDiff(e *Edit, m Mark) {
	if !m.journaling {
		return
	}
	e.rollbackJournal(m)
	write := Write{Revision: e.revision, form: formRemoval}
	writer{revision: e.revision, undo: &write.undo}.saveDiff(m.root, e.root, "", e.touched == e.revision)
	var bytes int64
	for _, old := range write.undo.old {
		bytes += Item{rec: old.record()}.Memory() + slotMemory
	}
	write.diff = &treeDiff{before: m.root, after: e.Tree(), bytes: int(min(bytes, math.MaxInt32/4))}
	e.journal = append(e.journal, write)
}

// items returns the item at p before and after the change.
func (d *treeDiff) items(p Path) (before, after Item) {
	before, _ = d.before.itemAt(p)
	after, _ = d.after.Get(p)
	return before, after
}

// wasWritten reports whether an item or a descendant was written between two of its states. Either may be
// the zero Item.
func wasWritten(before, after Item) bool {
	return before.Exists() != after.Exists() || before.Created() != after.Created() || before.Newest() != after.Newest()
}

// differing yields the results at or below n that the step from the item before to the item after may have changed.
func (n *matchNode[T]) differing(before, after Item, yield func(T)) {
	switch {
	case !wasWritten(before, after):
	case before.Created() != after.Created() || before.IsLeaf() || after.IsLeaf():
		n.replaced(yield)
	default:
		n.yield(yield, before.Kind() != after.Kind())
		for key, child := range n.children {
			a, _ := before.Child(key)
			b, _ := after.Child(key)
			child.differing(a, b, yield)
		}
	}
}

// Modifies reports whether undoing w may change the item at p or a descendant. Unlike [EncodedWrite.Overlaps], it
// judges by what w overwrote, so it also suits a write of Internals.JournalDiff. It returns true for a malformed write.
func (w EncodedWrite) Modifies(p Path) bool {
	_, steps, _, records, err := w.split()
	cursor := newUndoCursor(steps, records)
	steps, _ = cursor.seek(p, 0)
	return len(p) == 0 || len(steps) > 0 || err != nil || cursor.err() != nil
}
