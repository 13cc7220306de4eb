package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// removedSubtree is an item that an operation removes or replaces, and that is too large for its descendants to
// be looked up one by one. From OrderedLevel on, the change sweeps the range of its path instead.
type removedSubtree struct {
	path tree.Path
	keys keyRange
	// item and records are the item and all lifetime records before the operation.
	item, records tree.Item
	// now is the item at path when the change finishes.
	now tree.Item
	// stale reports that a sweep was pending, so some of the records may belong to earlier items.
	stale bool
}

// subtreeCost counts against the budget of the lookups, and so bounds the subtrees of one change.
const subtreeCost = maxCleanup / 256

// noteSubtree tracks item as a whole if that is cheaper than looking up its descendants, and reports whether
// item needs no further lookups.
func (d *Draft) noteSubtree(path tree.Path, item tree.Item) bool {
	r := &d.removed
	if !d.lifetimes.ordered {
		return false
	}
	for _, subtree := range slices.Backward(r.subtrees) {
		if path.HasPrefix(subtree.path) {
			return true
		}
	}
	spent := r.cost > maxCleanup
	if spent {
		path = r.widen(path)
		item, _ = d.edit.Get(path)
	} else if item.Len() == 0 {
		return false
	}
	keys, _ := rangeOf(path)
	records := d.lifetimes.records()
	switch {
	case spent:
	case !keys.occupied(records) && !hasHashed(records) && !d.manyCursors():
		r.cost += protocol.CheckCost
		return true
	case item.Count() <= fewRemoved, item.Count() <= min(hashedRange.count(records), maxImmediateSweep):
		return false
	}
	r.cost += subtreeCost
	// The marks keep item and records as they are now.
	d.edit.Mark()
	d.lifetimes.edit.Mark()
	_, stale := d.lifetimes.edit.Get(atSweeps)
	r.subtrees = append(r.subtrees, removedSubtree{path: slices.Clone(path), keys: keys, item: item, records: records, stale: stale})
	return true
}

// widen returns the subtree that stands for the removal of path, and of others, once the budget is spent. The
// remaining removals of a large change usually have one parent, or else one ancestor. If not, the root covers them.
func (r *removedItems) widen(path tree.Path) tree.Path {
	r.widened++
	if r.widened > 2 {
		return nil
	}
	path = path[:max(len(path)-1, 0)]
	for r.widened == 2 && !r.subtrees[len(r.subtrees)-1].path.HasPrefix(path) {
		path = path[:len(path)-1]
	}
	return path
}

// sweepRemoved collects the records that the current change has left behind: those of its subtrees, and those
// with the given keys, for which the cleanup budget did not suffice.
func (d *Draft) sweepRemoved(keys []string) {
	if len(keys) == 0 && len(d.removed.subtrees) == 0 {
		return
	}
	keys = slices.DeleteFunc(keys, isHashedKey)
	if len(keys) > 0 {
		d.lifetimes.queueSweep(keyRange(slices.Min(keys)).widen(slices.Max(keys)))
	}
	for _, subtree := range d.removed.subtrees {
		d.sweepOrQueue(subtree.keys)
	}
	d.sweepOrQueue(hashedRange)
	if d.manyCursors() {
		d.dropMissingCursors()
	}
}

// mostTemporary returns an upper bound on the number of temporary and bound items in s.
func (s removedSubtree) mostTemporary() int {
	return min(s.keys.count(s.records)+hashedRange.count(s.records), s.item.Count()+1)
}

// appendRemoved appends the paths of the temporary items in s that no longer exist, and from BoundLevel on those of the bound ones.
func (s removedSubtree) appendRemoved(lists removedPaths, level protocol.Level) removedPaths {
	var shared tree.Path // one allocation for many paths
	lists.temporary = slices.Grow(lists.temporary, s.mostTemporary())
	visitRecords(s.records, s.path, s.item, func(path tree.Path, record tree.Item) {
		paths := &lists.temporary
		if !isTemporary(s.records, record) {
			if level < protocol.BoundLevel || !isBound(record) {
				return
			}
			paths = &lists.bound
		}
		if s.stale || s.now.Len() > 0 || len(path) == len(s.path) {
			created, below := decodeFields(record).created, path[len(s.path):]
			if createdAt(s.now, below) == created || s.stale && createdAt(s.item, below) != created {
				return
			}
		}
		if cap(shared) < len(path) {
			shared = make(tree.Path, len(path)*min(len(*paths)+1, 1024))
		}
		n := copy(shared, path)
		*paths, shared = append(*paths, shared[:n:n]), shared[n:]
	})
	if len(lists.temporary) < cap(lists.temporary)/2 {
		lists.temporary = append([]tree.Path(nil), lists.temporary...) // the history retains the list
	}
	return lists
}

// createdAt returns the creation revision of the item at path below root, or 0.
func createdAt(root tree.Item, path tree.Path) uint64 {
	for _, key := range path {
		root, _ = root.Child(key)
	}
	return root.Created()
}
