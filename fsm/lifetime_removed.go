package fsm

import (
	"iter"
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Removing an item must also free its lifetime record, or a full cluster would stay full after its
// data is gone. Each operation looks up the items that it is about to remove, and the change ends their
// records when it finishes. If there are too many such items, the change starts a sweep, which ticks
// continue. That sweep covers the removed subtree, or all records below OrderedLevel.

// fewRemoved is the size up to which a removed subtree is looked up even if a sweep has fewer records
// to visit, because a sweep also writes to the index.
const fewRemoved = 64

// removedItems tracks the items that the current change removes. It may include items that still
// exist, because an operation can fail or be rolled back.
type removedItems struct {
	// tracked is false below RemovalLevel.
	tracked bool
	// keys lists the items that have a lifetime record or are cursors.
	keys []string
	// cost is what the lookups have cost. They have a budget of their own, so that they never
	// delay a cascade.
	cost int64
	// subtrees lists the removed items whose descendants are not in keys.
	subtrees []removedSubtree
	// widened counts those that stand for several removals, because the budget was spent.
	widened int
	// untracked reports that keys is incomplete. It is false from OrderedLevel on.
	untracked bool
	// temporary lists the temporary items among keys, and bound the other bound ones. If those are incomplete, records has
	// all lifetime records from before the removal.
	temporary, bound []lifetime
	records          tree.Item
	// leased lists the permanent items to which the change gives a lease or an owner. persists reports an
	// OpPersist, after which a temporary item only looks permanent.
	leased   []lifetime
	persists bool
	// recipes and manyRecipes together make Effects.Recipes.
	recipes     []Declaration
	manyRecipes []iter.Seq[Declaration]
	// touched lists the live recipes that may have lost their last entry.
	touched []Declaration
	// path and encoded are buffers, so that a lookup does not copy a path, which may have 64 KiB.
	path    tree.Path
	encoded []byte
}

func (r *removedItems) reset() {
	// One literal would be built on the stack and then copied, twice for each write.
	tracked, keys, temporary, path, encoded := r.tracked, r.keys, r.temporary, r.path, r.encoded
	*r = removedItems{}
	r.tracked, r.keys, r.temporary, r.path, r.encoded = tracked, keys[:0], temporary[:0], path, encoded
}

// extensible returns a copy of path with capacity for most descendants. It is valid until the next call.
func (r *removedItems) extensible(path tree.Path) tree.Path {
	r.path = append(slices.Grow(r.path[:0], len(path)+4), path...)
	return r.path
}

// spendOnLookup charges for one lookup, and reports whether the tracking continues. From OrderedLevel on it
// always does, because noteSubtree takes over.
func (d *Draft) spendOnLookup(cost int64) bool {
	r := &d.removed
	r.cost += cost
	r.untracked = r.untracked || r.cost > maxCleanup && !d.lifetimes.ordered
	return !r.untracked
}

// tracksRemovals reports whether a removed item could leave anything behind that no sweep will collect.
func (d *Draft) tracksRemovals() bool {
	if !d.removed.tracked || d.removed.untracked {
		return false
	}
	records, _ := d.lifetimes.edit.Get(atRecords)
	return records.Len() > 0 || d.manyCursors()
}

// noteRemovedBy tracks the items that o is about to remove. Draft.replaceTail does that for array
// operations.
func (d *Draft) noteRemovedBy(o protocol.Operation) {
	if !d.tracksRemovals() {
		return
	}
	item, exists := d.edit.Get(o.Path)
	removal := o.Kind == protocol.OpRemove || o.Kind == protocol.OpDelete
	if !exists || !removal && item.Len() == 0 {
		return
	}
	switch path := d.removed.extensible(o.Path); {
	case removal:
		d.noteRemoved(path, item)
	case o.Kind == protocol.OpReplace || o.Kind == protocol.OpPut:
		d.noteReplaced(path, item, 0, o.Value)
	case o.Kind == protocol.OpSet && len(path) == 0 && o.Value.Kind() == tree.Array: // the root is merged by index
		for i, element := range o.Value.Elements() {
			key := strconv.Itoa(i)
			child, _ := item.Child(key)
			d.noteMerged(append(path, key), child, element)
		}
	case o.Kind == protocol.OpSet || o.Kind == protocol.OpUpdate:
		d.noteMerged(path, item, o.Value)
	}
	if d.removed.untracked {
		d.removed.records, _ = d.lifetimes.edit.Mark().Get(atRecords)
	}
}

// noteMerged tracks the descendants of item that merging v into it removes. Like the following
// methods, it may write to the spare capacity of path.
func (d *Draft) noteMerged(path tree.Path, item tree.Item, v tree.Value) {
	if v.Kind() != tree.Object {
		d.noteReplaced(path, item, 0, v)
		return
	}
	for key, member := range v.Members() {
		if child, _ := item.Child(key); child.Len() > 0 {
			d.noteMerged(append(path, key), child, member)
		}
	}
}

// noteReplaced tracks the descendants of item that replacing its content with v removes. If from is
// not 0, both are arrays, and v replaces the elements from that index on.
func (d *Draft) noteReplaced(path tree.Path, item tree.Item, from int, v tree.Value) {
	if from == 0 && len(path) > 0 && item.Count() > fewRemoved && v.Len() < item.Len()/2 && d.noteSubtree(path, item) {
		return
	}
	for key, child := range item.ChildrenFrom(from) {
		if !d.spendOnLookup(protocol.LookupCost) {
			return
		}
		name := key
		if from > 0 {
			index, _ := strconv.Atoi(key) // an array without gaps
			name = strconv.Itoa(index - from)
		}
		if member, kept := v.Get(name); !kept {
			d.noteRemoved(append(path, key), child)
		} else if child.Len() > 0 {
			d.noteReplaced(append(path, key), child, 0, member)
		}
	}
}

// noteRemoved tracks item and its descendants.
func (d *Draft) noteRemoved(path tree.Path, item tree.Item) {
	if d.noteSubtree(path, item) {
		return
	}
	records := d.lifetimes.records()
	cursors, _ := d.settings.Get(tree.Path{settingCursors})
	if item.Count() > max(records.Len()+cursors.Len(), fewRemoved) {
		d.removed.untracked = true
	}
	if !d.spendOnLookup(protocol.CheckCost + pathCost(path)) {
		return
	}
	var key, hashed string
	var record tree.Item
	if !d.lifetimes.ordered || d.manyCursors() {
		d.removed.encoded = tree.Internals.AppendPath(d.removed.encoded[:0], path)
		hashed = encodedItemKey(d.removed.encoded)
	}
	key = hashed
	if d.lifetimes.ordered {
		key, record = findRecord(records, path, true)
	} else {
		record, _ = records.Child(key)
	}
	if record.Exists() {
		list := d.listFor(records, record)
		if list != nil && decodeFields(record).created == item.Created() {
			*list = append(*list, lifetime{path: slices.Clone(path), created: item.Created()})
		}
		d.removed.keys = append(d.removed.keys, key)
	}
	if has(cursors, hashed) && (!record.Exists() || key != hashed) {
		d.removed.keys = append(d.removed.keys, hashed)
	}
	for name, child := range item.Children() {
		d.noteRemoved(append(path, name), child)
		if d.removed.untracked {
			return
		}
	}
}

// collectRemoved ends the records of the items that the current change has removed, and leaves to a
// sweep what exceeds one cleanup budget.
func (d *Draft) collectRemoved() {
	keys, ordered := d.removed.keys, d.lifetimes.ordered
	if len(keys) > 0 || len(d.removed.subtrees) > 0 {
		d.cost.phase()
	}
	manyCursors := len(keys) > 0 && d.removed.tracked && d.manyCursors()
	for ; len(keys) > 0 && !d.removed.untracked && !d.cost.paused(); keys = keys[1:] {
		// Below OrderedLevel, a record with a cascade is left to the scan that is queued for it.
		key := keys[0]
		record, ok := d.lifetimes.get(key)
		d.cost.charge(protocol.CheckCost + pathCost(record.path))
		if ok && (ordered || !record.hasCascade) && !d.alive(record) {
			d.lifetimes.end(record, ReasonKeeper)
		}
		at := tree.Path{settingCursors, key}
		if cursor, registered := d.settings.Get(at); registered && manyCursors {
			if _, exists := d.edit.Get(cursorPath(cursor)); !exists {
				d.writeSetting(at, tree.NullValue())
			}
		}
	}
	if ordered {
		d.sweepRemoved(keys)
	} else if d.removed.untracked || len(keys) > 0 {
		d.requestSweep()
	}
	d.removed.reset()
}

// requestSweep starts a sweep below OrderedLevel, and drops the cursors of removed items if there are many. An
// unfinished sweep is not restarted, because it might then never reach the last records.
func (d *Draft) requestSweep() {
	if d.manyCursors() {
		d.dropMissingCursors()
	}
	if _, unfinished := d.lifetimes.edit.Get(atSweepFrom); unfinished {
		d.lifetimes.set(atSweepAgain, tree.NullValue())
	} else if records, _ := d.lifetimes.edit.Get(atRecords); records.Len() > 0 {
		d.lifetimes.set(atSweepFrom, tree.StringValue(""))
	}
}
