package tree

import (
	"fmt"
	"slices"
)

// Edit is a mutable draft from which new trees are published. Create one with
// [Tree.Edit]; the zero Edit is not usable.
//
// Operations (Set, Insert and so on) modify the draft. [Edit.Commit] groups the
// operations since the previous commit into one revision, and [Edit.Tree] publishes
// an immutable tree. A draft updates its own copies in place, so many commits in
// one draft cost much less than one draft for each.
//
// Every operation is atomic: after an error the draft is unchanged. Errors are of
// type [*PathError]. In addition to the errors that each method lists, they wrap
// [ErrInvalid] or [ErrTooLarge] if the path or value fails validation.
//
// An Edit is not safe for concurrent use. It retains the key strings of the paths that it is given.
type Edit struct {
	owner     *owner
	root      *record
	revision  uint64 // of the last committed change
	changed   bool   // the draft has uncommitted changes
	touched   uint64 // revision of the last restore that modified every item
	published *Tree  // the last published tree, initially the base tree

	created    int // items on the current operation's path that were created or had been leaves
	removed    int // items that the current operation replaced or removed
	journaling bool
	omitting   bool // set by OmitLargeWrites
	decoded    bool // set by AssumeDecoded
	// journalBytes is what JournalBytes returns, and journalLimit its limit, or 0.
	journalBytes, journalLimit int64
	journal                    []Write // all operations since the draft began, if journaling
	undo                       undoLog // of the current operation, if journaling
}

// Set merges v into the item at p, creating the item if necessary. Missing
// ancestors are created as objects, and an ancestor that is a leaf becomes an
// object.
//
//   - A leaf replaces the existing item.
//   - An object is merged recursively: children that v omits keep their values.
//     Merging an empty object into an array or object changes nothing.
//   - An array replaces the existing item, but unchanged elements keep their
//     metadata. At the root, which cannot be replaced, an array is merged as an
//     object with the keys 0, 1, 2 and so on.
//
// Writing content that is already present is not a change. Setting the root to a
// leaf returns [ErrInvalid]. Use [Edit.Replace] to overwrite without merging.
func (e *Edit) Set(p Path, v Value) error {
	if err := e.validateWrite("set", p, v); err != nil {
		return err
	}
	if len(p) > 0 {
		e.write(p, v, false)
		return nil
	}
	if v.isLeaf() {
		return &PathError{Op: "set", Err: fmt.Errorf("the root can be set only to an object or an array, not to a leaf (%v): %w", v.Kind(), ErrInvalid)}
	}
	e.mergeRoot(v)
	return nil
}

// Insert creates the item at p with the value v, and any missing ancestors, as
// [Edit.Set] does. It returns [ErrExists] if the item exists and [ErrInvalid] if p
// is the root.
func (e *Edit) Insert(p Path, v Value) error {
	if err := e.validateNonRootWrite("insert", p, v); err != nil {
		return err
	}
	if _, exists := e.Get(p); exists {
		return errAt("insert", p, ErrExists)
	}
	e.write(p, v, false)
	return nil
}

// Update merges v into the existing item at p by the rules of [Edit.Set]. It
// returns [ErrNotFound] if the item does not exist and [ErrInvalid] if p is the
// root.
func (e *Edit) Update(p Path, v Value) error {
	if err := e.validateNonRootWrite("update", p, v); err != nil {
		return err
	}
	if _, exists := e.Get(p); !exists {
		return errAt("update", p, ErrNotFound)
	}
	e.write(p, v, false)
	return nil
}

// Replace overwrites the existing item at p with v, removing children that v omits.
// Parts that are already equal keep their metadata. It returns [ErrNotFound] if the
// item does not exist and [ErrInvalid] if p is the root.
func (e *Edit) Replace(p Path, v Value) error {
	if err := e.validateNonRootWrite("replace", p, v); err != nil {
		return err
	}
	if _, exists := e.Get(p); !exists {
		return errAt("replace", p, ErrNotFound)
	}
	e.write(p, v, true)
	return nil
}

// Remove removes the item at p and all its descendants. It returns [ErrNotFound] if
// the item does not exist and [ErrInvalid] if p is the root. Array elements are not
// renumbered: removing any element but the last leaves a gap, which turns the array
// into an object.
func (e *Edit) Remove(p Path) error {
	if err := e.validateNonRootWrite("remove", p, Value{}); err != nil {
		return err
	}
	if !e.remove(p) {
		return errAt("remove", p, ErrNotFound)
	}
	return nil
}

// Delete removes the item at p and all its descendants. Unlike [Edit.Remove], it
// succeeds if the item does not exist. It returns [ErrInvalid] if p is the root.
func (e *Edit) Delete(p Path) error {
	if err := e.validateNonRootWrite("delete", p, Value{}); err != nil {
		return err
	}
	e.remove(p)
	return nil
}

// Commit groups the operations since the previous commit into one change. If any of
// them modified the draft, even if a later one restored the old content, the change
// gets the next revision and changed is true. Commit returns the draft's current
// revision in either case.
func (e *Edit) Commit() (revision uint64, changed bool) {
	changed = e.changed
	if changed {
		e.revision++
		e.changed = false
	}
	return e.revision, changed
}

// PackOnlyLeaves makes the draft keep an array or object that it modifies out of its parent's packed
// storage (see Internals.PackingSaves). Writes to a small tree that changes all the time are then faster. No
// content, revision or digest changes, but [Item.Memory] then depends on how the tree was written, so use
// Internals.UnpackedMemory for it.
func (internals) PackOnlyLeaves(e *Edit) { e.owner.flat = true }

// Revision returns the revision of the last committed change.
func (e *Edit) Revision() uint64 { return e.revision }

// Get returns the item at p, including the effects of uncommitted operations, and
// reports whether it exists. The Item is valid only until the next operation on the
// draft.
func (e *Edit) Get(p Path) (Item, bool) { return e.root.itemAt(p) }

// Eval evaluates q against the draft's current state, as [Query.Eval] does against
// a tree. Later operations do not affect the returned value.
func (e *Edit) Eval(q Query) (Value, bool) { return q.eval(e.root) }

// Mark is a savepoint of an [Edit]. See [Edit.Mark] and [Edit.Rollback].
type Mark struct {
	journaling   bool
	journalBytes int64
	root         *record
	revision     uint64
	changed      bool
	journal      []Write
}

// Mark returns a savepoint for the draft's current state. It takes constant time,
// but items written before the mark are copied when they are next modified.
func (e *Edit) Mark() Mark {
	e.owner = new(*e.owner)
	return Mark{root: e.root, revision: e.revision, changed: e.changed, journal: e.journal, journaling: e.journaling, journalBytes: e.journalBytes}
}

// Get returns the item that was at p when the mark was set, and reports whether it
// existed. Later operations on the draft do not affect the item.
func (m Mark) Get(p Path) (Item, bool) { return m.root.itemAt(p) }

// Rollback returns the draft to the savepoint m, undoing operations, commits and
// revisions. The mark must come from the same draft. Marks may be used any number
// of times and in any order.
func (e *Edit) Rollback(m Mark) {
	e.root, e.revision, e.changed = m.root, m.revision, m.changed
	e.rollbackJournal(m)
}

// Tree commits any pending operations and returns the draft's state as an immutable
// tree. The draft remains usable. If nothing has changed since the draft was
// created or last published, Tree returns the same *Tree again. It computes the
// digest, which costs one hash for each changed item and each ancestor of one.
func (e *Edit) Tree() *Tree {
	e.Commit()
	// Every modification copies the root first, so the same root means the same content.
	if e.root != e.published.root || e.revision != e.published.revision {
		e.owner = new(*e.owner)
		e.published = newTree(e.root, e.revision)
	}
	return e.published
}

// write writes v at p, which must not be the root.
func (e *Edit) write(p Path, v Value, exact bool) {
	root, changed := e.writer(exact).write(e.root, "", p, v)
	e.root, e.changed = root, e.changed || changed
	if changed {
		form := formMerge
		if exact {
			form = formExact
		}
		e.appendJournal(p, v, form, 0)
	}
}

// mergeRoot merges an array or object into the root.
func (e *Edit) mergeRoot(v Value) {
	w := e.writer(false)
	saved := w.save(e.root, "", false)
	root, changed := w.merge(e.root, v)
	saved.end(changed)
	e.root, e.changed = root, e.changed || changed
	if changed {
		e.appendJournal(nil, v, formMerge, 0)
	}
}

// remove removes the item at p and reports whether it existed.
func (e *Edit) remove(p Path) bool {
	if _, exists := e.Get(p); !exists {
		return false
	}
	e.root, e.changed = e.writer(false).remove(e.root, p), true
	e.appendJournal(p, Value{}, formRemoval, 0)
	return true
}

// writer returns a writer for one operation of the current change.
func (e *Edit) writer(exact bool) writer {
	e.created, e.removed = 0, 0
	w := writer{owner: e.owner, revision: e.revision + 1, exact: exact, created: &e.created, removed: &e.removed}
	if e.journaling {
		e.undo.begin(cap(e.journal) - len(e.journal))
		w.undo = &e.undo
	}
	return w
}

// errAt returns a PathError with a copy of p.
func errAt(op string, p Path, err error) error {
	return &PathError{Op: op, Path: slices.Clone(p), Err: err}
}

// validateWrite validates p, and v as a value to be stored at p.
func (e *Edit) validateWrite(op string, p Path, v Value) error {
	if e.decoded && v.nestsWithin(MaxDepth-len(p)) {
		return nil
	}
	if err := p.Validate(); err != nil {
		return errAt(op, p, err)
	}
	if err := strictRules.check(v, MaxDepth-len(p)); err != nil {
		return errAt(op, slices.Concat(p, err.Path), err.Err)
	}
	return nil
}

// validateNonRootWrite validates p and v for operations that do not apply to the root.
func (e *Edit) validateNonRootWrite(op string, p Path, v Value) error {
	if len(p) == 0 {
		return &PathError{Op: op, Err: fmt.Errorf("the path must not be empty: only Set can write to the root: %w", ErrInvalid)}
	}
	return e.validateWrite(op, p, v)
}
