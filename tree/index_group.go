package tree

import "slices"

// The index of a Group also serves each of the group's maps. Such an Index has the map as its record, and the map's
// path in within. Its list still has the entries of all maps, but only those of its own need to be current.

// forMap returns x as an index of the children of the item at p, or the zero Index if x does not have them.
func (x Index) forMap(p Path) Index {
	if x.record == nil || x.within != nil || !p.HasPrefix(x.query.at) {
		return x
	}
	match, rest := x.query.shape.selection.match, p[len(x.query.at):]
	if len(rest) == 0 {
		return x
	}
	if len(match) != len(rest)+1 || !(Group{match: match}).Overlaps(rest) {
		return Index{}
	}
	x.record, x.within = x.record.descend(rest), slices.Clip(rest)
	if x.record == nil || x.record.isLeaf() {
		return Index{}
	}
	return x
}

// inside returns the part of x that has the children of the map at p. All entries of x must have equal fields.
func (x indexRange) inside(p Path) indexRange {
	side := func(one *listEntry) int { return comparePaths(one.path[:len(p)], p) }
	return x.part(x.search(func(one *listEntry) bool { return side(one) >= 0 }), x.search(func(one *listEntry) bool { return side(one) > 0 }))
}

// candidateOf returns an entry as selection.items would. The child is nil if it belongs to another map.
func (x Index) candidateOf(one *listEntry) (Path, *record) {
	switch {
	case x.within == nil:
		return one.path, one.record
	case !one.path.HasPrefix(x.within):
		return nil, nil
	}
	return nil, x.record.contents.get(one.path[len(x.within)])
}

// asEntry is the inverse of candidateOf. child may be nil.
func (x Index) asEntry(path Path, child *record) (Path, *record) {
	if x.within == nil || child == nil {
		return path, child
	}
	path = x.within.Child(child.key)
	return path, child.withPathKey(path)
}

// forEntries returns s with a cursor that can be compared with the entries of x.
func (x Index) forEntries(s *selection) *selection {
	if x.within == nil || s.after == nil {
		return s
	}
	moved := *s
	moved.last.path, moved.last.record = x.asEntry(nil, s.last.record)
	return &moved
}

// skipGain is how many entries of other maps can be skipped in the time that testing one child takes.
const skipGain = 2

// withoutOthers returns found, which yields nil for each entry of another map, without those. It returns the zero scan
// if they are so many that a scan of the map is faster.
func (x Index) withoutOthers(e *evaluation, s *selection, found scan) scan {
	own := x.record.contents.len()
	all := scan{items: s.items(e, x.record), size: own * skipGain}
	switch wanted := s.wanted(x.record); {
	case found.size <= all.size:
		items := found.items
		found.items = func(yield func(Path, *record) bool) {
			items(func(path Path, child *record) bool { return child == nil || yield(path, child) })
		}
		return found
	case found.sorted && int64(wanted)*int64(x.state.list.length()) <= int64(own)*int64(all.size):
		// If the map's entries are spread evenly, the page is full in time.
		return scan{items: s.withFallback(e, wanted, found, all), size: own, sorted: true}
	}
	return scan{}
}
