package tree

import (
	"iter"
	"slices"
)

// mapState is the incremental state of a map with a selection: the sorted children
// that pass its condition and follow its cursor. Offset and limit select a window
// of them.
type mapState struct {
	list  entryList
	count int // used instead of list for formCount
}

// newMapState evaluates the selection of the map s on r.
func newMapState(s *shape, r *record) *mapState {
	c := new(mapState)
	var entries []*listEntry
	for path, child := range s.selection.items(nil, r) {
		if one := s.entryFor(path, child); one != nil {
			c.count++
			entries = append(entries, one)
		}
	}
	if s.form == formCount {
		return c
	}
	if s.selection.ordered() {
		slices.SortFunc(entries, s.selection.compareEntries)
	}
	c.list = newEntryList(entries)
	return c
}

// ordered reports whether s has sort fields.
func (s *selection) ordered() bool { return s != nil && len(s.order) > 0 }

// compareEntries compares two selected children in result order.
func (s *selection) compareEntries(a, b *listEntry) int {
	if s == nil {
		return CompareKeys(a.record.key, b.record.key)
	}
	return s.compare(a.candidate, b.candidate)
}

// entryFor returns a list entry for a child or pattern match, or nil if the record is nil or the map
// s does not select it.
func (s *shape) entryFor(path Path, child *record) *listEntry {
	switch {
	case child == nil:
		return nil
	case s.selection == nil:
		return &listEntry{candidate: candidate{record: child}}
	case !s.selection.where.holds(nil, child):
		return nil
	}
	one := &listEntry{candidate: s.selection.candidate(nil, slices.Clone(path), child)}
	if !s.selection.isAfter(one.candidate, chronological) {
		return nil
	}
	return one
}

// next returns the state of the map s for b, given its state c for a. It returns c itself if no
// selected child differs.
func (c *mapState) next(s *shape, a, b *record) *mapState {
	edit, count, touched := c.list.edit(s.selection.compareEntries), c.count, false
	s.selection.pairs(a, b, func(path Path, x, y *record) {
		was, is := s.entryFor(path, x), s.entryFor(path, y)
		touched = touched || was != nil || is != nil
		if was != nil {
			count--
		}
		if is != nil {
			count++
		}
		if s.form != formCount {
			edit.swap(s, was, is)
		}
	})
	if !touched {
		return c
	}
	return &mapState{list: edit.list(), count: count}
}

// swap replaces the entry that compares equal to the old entry with the new one. Either may be nil.
func (e *listEdit) swap(s *shape, was, is *listEntry) {
	if was != nil {
		was = e.find(was)
	}
	if was != nil && is != nil {
		is.inheritResult(s, was)
	}
	if was != nil && (is == nil || e.compare(was, is) != 0) {
		e.remove(was)
	}
	if is != nil {
		e.put(is)
	}
}

// inheritResult derives the entry's cached result from that of the same child's previous entry.
func (one *listEntry) inheritResult(s *shape, was *listEntry) {
	if p := was.part.Load(); p != nil {
		one.part.Store(p.next(s.each, was.record, one.record))
	} else if v := was.value.Load(); v != nil {
		next := patch(s.each, *v, was.record, one.record)
		one.value.Store(&next)
	}
}

// valueOf builds the result of the map s.
func (c *mapState) valueOf(s *shape) Value {
	if s.form == formCount {
		from, to := s.selection.window(c.count)
		return IntValue(int64(to - from))
	}
	var members []member
	for one := range c.window(s) {
		members = append(members, member{one.record.key, one.valueOf(s)})
	}
	return s.selection.valueOf(members)
}

// window iterates over the entries in the result of the map s.
func (c *mapState) window(s *shape) iter.Seq[*listEntry] {
	w := s.selection.windowOf(c.list)
	return func(yield func(*listEntry) bool) {
		for one := w.entry(); one != nil; one = w.entry() {
			if w.skip(1); !yield(one) {
				return
			}
		}
	}
}

// valueOf returns the child's value in the result of the map s, building it on first use.
func (one *listEntry) valueOf(s *shape) Value {
	switch {
	case s.form == formKeys:
		return StringValue(one.record.key)
	case !s.each.plain():
		return one.partOf(s).valueOf(s.each)
	}
	if v := one.value.Load(); v != nil {
		return *v
	}
	v := evalShape(s.each, one.record)
	one.value.Store(&v)
	return v
}

// partOf returns the child's incremental result in the map s, building it on first use.
func (one *listEntry) partOf(s *shape) *part {
	if p := one.part.Load(); p != nil {
		return p
	}
	p := newPart(s.each, one.record)
	one.part.Store(p)
	return p
}

// windowOf returns the range of l that offset and limit select.
func (s *selection) windowOf(l entryList) listWindow {
	from, to := s.window(l.length())
	return listWindow{l.cursor(from), to - from}
}

// compare merges the windows of c and other, skipping shared entries. It calls both for each pair
// with the same sort position. It returns the entries only in c, by key, and those only in other.
func (c *mapState) compare(s *shape, other *mapState, both func(x, y *listEntry)) (deleted map[string]*listEntry, inserted []*listEntry) {
	deleted = make(map[string]*listEntry)
	w := windowPair{s.selection.windowOf(c.list), s.selection.windowOf(other.list)}
	for {
		x, y := w.next(s.selection)
		switch {
		case x == nil && y == nil:
			return deleted, inserted
		case x != nil && y != nil:
			both(x, y)
		case x != nil:
			deleted[x.record.key] = x
		default:
			inserted = append(inserted, y)
		}
	}
}

// at appends the child's relative path to the path of the map.
func (one *listEntry) at(of Path) Path {
	if one.path != nil {
		return append(of, one.path...)
	}
	return append(of, one.record.key)
}
