package tree

import (
	"slices"
	"unsafe"
)

// Write is a journal entry: one operation that modified an [Edit]. It can be
// replayed with Internals.Redo, matched against queries with [Matcher.Concerned], and
// stored with Internals.AppendWrite.
//
// It is exported for gstate's own packages.
type Write struct {
	// Revision is the revision of the change that contains the operation.
	Revision uint64

	// Path is the path that was written or removed.
	Path Path

	// Value is the value that was written, or null for a removal. For [Edit.Splice] it
	// is the new tail of the array.
	Value Value

	form writeForm

	// existingDepth is the number of leading items on Path that already existed as arrays or
	// objects. The rest were created or had been leaves.
	existingDepth int

	// removed is the number of items that the write replaced or removed.
	removed int

	// from is the first index that a splice wrote.
	from int

	// undo is what the write overwrote.
	undo undoLog

	// diff is nil unless the write comes from JournalDiff.
	diff *treeDiff
}

// Bytes estimates the memory retained by keeping w together with a tree from before
// it: the path, the value, the packed storage that w replaced, and the fixed overhead (not the
// content) of the items that w replaced or removed.
func (w Write) Bytes() int {
	bytes := int(unsafe.Sizeof(w)) + len(w.undo.steps) + int(w.undo.blockBytes) + w.Value.memory() + w.removed*int(unsafe.Sizeof(record{}))
	if w.diff != nil {
		bytes += w.diff.bytes
	}
	for _, key := range w.Path {
		bytes += int(unsafe.Sizeof(key)) + len(key)
	}
	return bytes
}

// memory returns the bytes that v references, excluding the Value itself.
func (v Value) memory() int {
	bytes := 0
	switch v.Kind() {
	case String, Bytes:
		return v.Len()
	case Link:
		for _, key := range v.target() {
			bytes += int(unsafe.Sizeof(key)) + len(key)
		}
	case Array:
		for _, element := range v.elements() {
			bytes += int(unsafe.Sizeof(element)) + element.memory()
		}
	case Object:
		for _, m := range v.members() {
			bytes += int(unsafe.Sizeof(m)) + len(m.key) + m.value.memory()
		}
	}
	return bytes
}

// writeForm is the type of a journaled operation. The numbers are part of the encoding of a write.
type writeForm uint8

const (
	formMerge   writeForm = iota // objects are merged
	formExact                    // the item is overwritten
	formRemoval                  // the item is removed
	formSplice                   // the tail of an array is replaced
	formOmitted                  // only the path is known
)

// KeepJournal makes the draft record its operations for Internals.Journal. Call it
// before the first operation. The draft then retains the paths it is given, so the
// caller must not modify them.
func (internals) KeepJournal(e *Edit) { e.journaling = true }

// LimitJournal makes the draft discard its journal and stop recording as soon as
// Internals.JournalBytes exceeds limit. A rollback to an earlier mark undoes that too.
func (internals) LimitJournal(e *Edit, limit int64) { e.journalLimit = limit }

// JournalBytes estimates the memory that the journal adds to that of the trees before and after
// it: the values written, and the intermediate states of items that were written repeatedly.
func (internals) JournalBytes(e *Edit) int64 { return e.journalBytes }

// GrowJournal preallocates journal capacity for n more operations. It does nothing
// unless Internals.KeepJournal was called.
func (internals) GrowJournal(e *Edit, n int) {
	if e.journaling {
		e.journal = slices.Grow(e.journal, n)
	}
}

// Journal returns, in order, the operations that have modified the draft, excluding
// those undone by [Edit.Rollback]. It is empty unless Internals.KeepJournal was
// called. The caller must not modify the slice.
func (internals) Journal(e *Edit) []Write { return slices.Clip(e.journal) }

// Redo replays a journal entry at its original revision. Replaying a whole journal
// in order, from the tree on which it began, reproduces every state of the original
// draft. Replaying only the writes that can affect certain items reproduces those
// items.
func (internals) Redo(e *Edit, w Write) {
	e.Commit()
	e.revision = w.Revision - 1
	switch {
	case w.diff != nil:
		Internals.Graft(e, w.Path, w.diff.after)
	case w.form == formRemoval:
		e.remove(w.Path)
	case w.form == formSplice:
		e.splice(w.Path, w.from, w.Value)
	case len(w.Path) == 0:
		e.mergeRoot(w.Value)
	default:
		e.write(w.Path, w.Value, w.form == formExact)
	}
}

// appendJournal appends the operation just applied to the journal.
func (e *Edit) appendJournal(p Path, v Value, form writeForm, from int) {
	if !e.journaling {
		return
	}
	// itemBytes is one item of a value, or one key of a path.
	const itemBytes = 32
	size := v.Size()
	bytes := int64(size.Items)*itemBytes + int64(size.Bytes+size.LinkBytes+len(e.undo.steps))
	bytes += int64(e.undo.items())*8 + int64(e.undo.copies)*recordMemory + int64(e.undo.blockBytes)
	for _, key := range p {
		e.journalBytes += itemBytes + int64(len(key))
	}
	limit := e.journalLimit
	if e.omitting && limit > 0 && e.journalBytes+bytes > limit {
		// A write may take only a share of the remaining room, so that the smallest ones fit for longest.
		const share = 32
		if limit += limit / 2; bytes > (limit-e.journalBytes)/share {
			clear(e.undo.old) // earlier writes share the buffer
			v, form, bytes, e.undo = Value{}, formOmitted, itemBytes, undoLog{}
		}
	}
	if e.journalBytes += bytes; limit > 0 && e.journalBytes > limit {
		e.journaling, e.journal, e.undo = false, nil, undoLog{}
		return
	}
	e.journal = append(e.journal, Write{e.revision + 1, p, v, form, len(p) - e.created, e.removed, from, e.undo, nil})
}

// rollbackJournal restores the journal saved in a mark. It leaves the old buffers, because other marks
// may still reference the undone entries, and later entries must not keep those alive.
func (e *Edit) rollbackJournal(m Mark) {
	if was := m.journal; m.journalBytes != e.journalBytes || len(was) != len(e.journal) || len(was) > 0 && &was[0] != &e.journal[0] {
		e.journal, e.undo = slices.Clone(was), undoLog{}
	}
	e.journaling, e.journalBytes = m.journaling, m.journalBytes
}
