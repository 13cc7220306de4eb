package fsm

import (
	"slices"

	"example.com/gstate/tree"
)

// removedSubtree is an item that an operation removes or replaces, and that is too large for its descendants to
// be looked up one by one. From orderedLevel on, the change sweeps the range of its path instead.
type removedSubtree struct {
	path tree.Path
	keys keyRange
	// item and records are the item and all lifetime records before the operation.
	item, records tree.Item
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
	for i := len(r.subtrees) - 1; i >= 0; i-- {
		if path.HasPrefix(r.subtrees[i].path) {
			return true
		}
	}
	spent := r.cost > maxCleanup
	if spent {
		// The remaining removals of a large change usually have one parent. If not, the root covers them.
		if path = path[:max(len(path)-1, 0)]; r.widened {
			path = nil
		}
		item, _ = d.edit.Get(path)
		r.widened = true
	} else if item.Len() == 0 {
		return false
	}
	keys, _ := rangeOf(path)
	records := d.lifetimes.records()
	switch {
	case spent:
	case !keys.occupied(records) && !hasHashed(records) && !d.manyCursors():
		r.cost += checkCost
		return true
	case item.Count() <= fewRemoved:
		return false
	}
	r.cost += subtreeCost
	// The marks keep item and records as they are now.
	d.edit.Mark()
	d.lifetimes.edit.Mark()
	_, stale := d.lifetimes.edit.Get(atSweeps)
	r.subtrees = append(r.subtrees, removedSubtree{slices.Clone(path), keys, item, records, stale})
	return true
}

// sweepRemoved collects the records that the current change has left behind: those of its subtrees, and those
// with the given keys, for which the cleanup budget did not suffice.
func (d *Draft) sweepRemoved(keys []string) {
	if len(keys) == 0 && len(d.removed.subtrees) == 0 && !d.removed.untracked {
		return
	}
	if keys = slices.DeleteFunc(keys, isHashedKey); len(keys) > 0 {
		d.lifetimes.queueSweep(keyRange(slices.Min(keys)).widen(slices.Max(keys)))
	}
	for _, subtree := range d.removed.subtrees {
		d.sweepOrQueue(subtree.keys)
	}
	if d.removed.untracked {
		d.sweepOrQueue(orderedRange)
	}
	d.sweepOrQueue(hashedRange)
	if d.manyCursors() {
		d.dropMissingCursors()
	}
}

// appendTemporary appends the paths of the temporary items in s that no longer exist. It visits either the
// records that may belong to s or its items, whichever are fewer.
func (d *Draft) appendTemporary(paths []tree.Path, s removedSubtree) []tree.Path {
	now, _ := d.edit.Get(s.path)
	var shared tree.Path // one allocation for many paths
	add := func(path tree.Path, record tree.Item) {
		if !isTemporary(s.records, record) || !path.HasPrefix(s.path) {
			return
		}
		if s.stale || now.Len() > 0 || len(path) == len(s.path) {
			created, below := decodeFields(record).created, path[len(s.path):]
			if createdAt(now, below) == created || s.stale && createdAt(s.item, below) != created {
				return
			}
		}
		if cap(shared) < len(path) {
			shared = make(tree.Path, len(path)*min(len(paths)+1, 1024))
		}
		n := copy(shared, path)
		paths, shared = append(paths, shared[:n:n]), shared[n:]
	}
	candidates, path := s.keys.count(s.records)+hashedRange.count(s.records), d.removed.extensible(s.path)
	if candidates > 2*s.item.Count() {
		walk(path, s.item, func(path tree.Path) {
			_, record := findRecord(s.records, path, true)
			add(path, record)
		})
		return paths
	}
	paths = slices.Grow(paths, candidates)
	for _, r := range []keyRange{hashedRange, s.keys} {
		for key, record := range r.from(s.records, "") {
			if isPlainKey(key) {
				path = appendKeyPath(path[:0], key)
				add(path, record)
			} else {
				add(decodeLifetime(record).path, record)
			}
		}
	}
	if len(paths) < cap(paths)/2 {
		return append([]tree.Path(nil), paths...) // the history retains the list
	}
	return paths
}

// createdAt returns the creation revision of the item at path below root, or 0.
func createdAt(root tree.Item, path tree.Path) uint64 {
	for _, key := range path {
		root, _ = root.Child(key)
	}
	return root.Created()
}

// walk visits the paths of item and its descendants. It may write to the spare capacity of path.
func walk(path tree.Path, item tree.Item, visit func(tree.Path)) {
	visit(path)
	for key, child := range item.Children() {
		walk(append(path, key), child, visit)
	}
}
