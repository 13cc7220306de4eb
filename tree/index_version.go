package tree

// An index belongs to one version of its item. This file derives it for others: for a past tree, or for the view of a transaction.

// IndexCache keeps versions of one index for other trees, so that a second search of such a tree need not derive its
// version again. It must be safe for concurrent use.
//
// It is exported for gstate's own packages.
type IndexCache interface {
	// Find returns the first version for which near reports true, or the zero Index.
	Find(near func(Index) bool) Index
	// Keep offers a version that was costly to derive.
	Keep(Index)
}

// WithCache returns x with a cache for its versions.
func (internals) WithCache(x Index, cache IndexCache) Index {
	x.cache = cache
	return x
}

// deriveGain is how many children can be scanned in the time that one takes to move within an index.
const deriveGain = 16

// A version is worth keeping from keptChanges moved children on. A kept one is the basis for trees that differ in
// up to nearChanges children, so the cache follows a reader that walks through the history.
const keptChanges, nearChanges = 32, 128

// derive returns the index for r, another version of the indexed item, or the zero Index if a scan is cheaper.
func (x Index) derive(r *record) Index {
	basis, changes, few := x.basis(r)
	if few && sameRecord(basis.record, r) {
		return basis
	}
	if !few || x.linked(basis.record, r) {
		return Index{}
	}
	s := x.query.shape
	state, edit := *basis.state, basis.state.list.edit(s.selection.compareEntries)
	x.pairs(basis.record, r, func(path Path, was, is *record) bool {
		state.swap(s, edit, s.entryFor(x.asEntry(path, was)), s.entryFor(x.asEntry(path, is)))
		return true
	})
	state.list = edit.list()
	x.record, x.state = r, &state
	if x.cache != nil && changes >= keptChanges {
		x.cache.Keep(Index{record: r, query: x.query, state: x.state, within: x.within})
	}
	return x
}

// basis returns the version of x from which derive starts, and the result of its method changes.
func (x Index) basis(r *record) (_ Index, changes int, few bool) {
	most := min(x.state.list.length(), r.size())
	if x.within != nil {
		most = r.contents.len()
	}
	most /= deriveGain
	changes, few = x.changes(r, min(most, keptChanges))
	if few || most <= keptChanges {
		return x, changes, few
	}
	if x.cache != nil {
		kept := x.cache.Find(func(kept Index) bool {
			if kept.within.Equal(x.within) {
				changes, few = kept.changes(r, nearChanges)
			}
			return few
		})
		if few {
			x.record, x.state = kept.record, kept.state
			return x, changes, true
		}
	}
	changes, few = x.changes(r, most)
	return x, changes, few
}

// changes counts the children that differ in r. It stops and returns false beyond most.
func (x Index) changes(r *record, most int) (count int, few bool) {
	few = sameRecord(x.record, r) || x.pairs(x.record, r, func(Path, *record, *record) bool { count++; return count <= most })
	return count, few
}

// pairs is like selection.pairs for two versions of the record of x.
func (x Index) pairs(a, b *record, visit func(p Path, was, is *record) bool) bool {
	if x.within != nil {
		return (*selection)(nil).pairs(a, b, visit)
	}
	return x.query.shape.selection.pairs(a, b, visit)
}

// linked reports whether the index would reach a link in a child that differs between two versions of its record.
func (x Index) linked(a, b *record) bool {
	return b.hasLinks() && !x.pairs(a, b, func(_ Path, _, is *record) bool { return !x.query.shape.childLinked(nil, is) })
}

// movesMemory bounds what a version adds to x if so many children differ. longest is the largest matchMemory.
func (x Index) movesMemory(changes int, longest int64) int64 {
	entries := int64(changes) * (x.query.shape.selection.entryMemory() + recordMemory + longest)
	return entries + min(int64(changes)*movedMemory, x.state.size.structure)
}

// MemoryBeside estimates the heap that x, a version from an [IndexCache], does not share with the current version of its
// index: its own entries, and the items of its tree that have been replaced. It takes time in proportion to the differences.
// It returns false if x is not worth keeping any more.
func (internals) MemoryBeside(x Index, current Index) (bytes int64, worthwhile bool) {
	if current.record == nil {
		return 0, false
	}
	if x.within == nil && x.query.shape.selection.match != nil {
		bytes = replacedMemory(x.record, current.record) // the root of a group has more than its entries
	}
	// The version for one map of a group also holds entries of the other maps, which its record does not show.
	w, changes := windowPair{x.state.list.all(), current.state.list.all()}, 0
	for ; changes <= x.state.list.length()/2; changes++ {
		own, other := w.next(x.query.shape.selection)
		if own == nil && other == nil {
			// A changed child also leaves a page of its parent behind.
			return bytes + 2*min(int64(changes)*movedMemory, x.state.size.structure), true
		}
		if own != nil {
			bytes += own.footprint(x.query.shape).structure + Internals.UnpackedMemory(Item{rec: own.record})
		}
	}
	return 0, false
}

// replacedMemory estimates the memory of the items in was that is does not have. Either may be nil.
func replacedMemory(was, is *record) (bytes int64) {
	if was == nil {
		return 0
	}
	if is == nil || is.isLeaf() || !(Item{rec: was}).isPaged() {
		return Internals.UnpackedMemory(Item{rec: was})
	}
	pairs(was, is, func(x, y *record) bool { bytes += recordMemory + replacedMemory(x, y); return true })
	return bytes
}
