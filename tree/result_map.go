package tree

import (
	"cmp"
	"iter"
	"slices"
)

// mapState is the incremental state of a map with a selection.
type mapState struct {
	list  entryList // the children in the result, in order
	size  footprint // of list
	count int       // used instead of list for formCount: the selected children, ignoring offset and limit
	// source and sourceOf are set only for a page; see keep.
	source   *mapState
	sourceOf *record
}

// newMapState evaluates the selection of the map s on r.
func newMapState(s *shape, r *record) *mapState {
	if s.isPage() {
		return newPage(s, r)
	}
	c := new(mapState)
	count, counted := s.countedByPlan(r)
	if counted {
		c.count = count
		return c
	}
	items, inKeyOrder := s.selection.items(nil, r), true
	if s.form != formCount {
		found := s.shortlist(r)
		if found.items != nil {
			items, inKeyOrder = found.items, false
		}
	}
	var entries []*listEntry
	if s.selection.ordered() && s.form != formCount {
		entries = make([]*listEntry, 0, s.selection.expected(nil, r))
	}
	for path, child := range items {
		switch one := s.entryFor(path, child); {
		case one == nil:
		case s.form == formCount:
			c.count++
		default:
			entries = append(entries, c.admit(s, one, nil))
		}
	}
	if s.selection.ordered() || !inKeyOrder {
		sortCandidates(&sorter{selection: s.selection, byPosition: inKeyOrder}, entries, func(i int) *candidate { return &entries[i].candidate })
	} else if s.selection != nil && s.selection.backwards {
		slices.Reverse(entries)
	}
	c.list = newEntryList(entries)
	return c
}

// admit completes a new entry of the map s, adds it to the size of c and returns it. It derives
// the entry's result from was, the same child's previous entry, unless that is nil.
func (c *mapState) admit(s *shape, one, was *listEntry) *listEntry {
	switch {
	case was == nil && !s.each.plain():
		one.part = newPart(s.each, one.record)
	case was == nil:
	case was.part != nil:
		one.part = was.part.next(s.each, was.record, one.record)
	default:
		if v := was.value.Load(); v != nil {
			one.value.Store(new(patch(s.each, *v, was.record, one.record)))
		}
	}
	c.size = c.size.plus(one.footprint(s))
	return one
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
		return &listEntry{record: child.kept()}
	case !s.selection.where.holds(nil, child):
		return nil
	}
	child = child.kept()
	return s.filled(newListEntry(len(s.selection.sortBy)), child.keptPath(path), child)
}

// probeFor is like entryFor, but overwrites and returns probe, which is only fit for a search of a list.
func (s *shape) probeFor(probe *listEntry, path Path, child *record) *listEntry {
	switch {
	case child == nil:
		return nil
	case s.selection == nil:
		probe.record = child
		return probe
	case !s.selection.where.holds(nil, child):
		return nil
	}
	return s.filled(probe, path, child)
}

// filled makes one the entry for child and returns it, or nil if it does not follow the cursor.
func (s *shape) filled(one *listEntry, path Path, child *record) *listEntry {
	s.selection.fill(nil, path, child, &one.candidate)
	if !s.selection.isAfter(one.candidate, chronological) {
		return nil
	}
	return one
}

// next returns the state of the map s for b, given its state c for a. It returns c itself if no
// selected child differs.
func (c *mapState) next(s *shape, a, b *record) *mapState {
	if s.isPage() {
		return c.nextPage(s, a, b)
	}
	next, edit, touched := *c, c.list.edit(s.selection.compareEntries), false
	probe := new(listEntry)
	s.selection.pairs(a, b, func(path Path, x, y *record) bool {
		was, is := s.probeFor(probe, path, x), s.entryFor(path, y)
		touched = touched || was != nil || is != nil
		if s.form == formCount {
			next.count += boolOrder(is != nil) - boolOrder(was != nil)
		} else {
			next.swap(s, edit, was, is)
		}
		return true
	})
	if !touched {
		return c
	}
	next.list = edit.list()
	return new(next)
}

// swap replaces the entry that compares equal to the old entry with the new one. Either may be nil.
func (c *mapState) swap(s *shape, e *listEdit, was, is *listEntry) {
	var listed *listEntry
	if was != nil && (is == nil || e.compare(was, is) != 0) {
		listed = e.remove(was)
	}
	if is != nil {
		listed = cmp.Or(e.put(is), listed)
		c.admit(s, is, listed)
	}
	if listed != nil {
		c.size = c.size.minus(listed.footprint(s))
	}
}

// valueOf builds the result of the map s.
func (c *mapState) valueOf(s *shape, mode caching) Value {
	if s.form == formCount {
		from, to := s.selection.window(c.count)
		return IntValue(int64(to - from))
	}
	members := make([]member, 0, c.list.length())
	for one := range c.entries() {
		members = append(members, member{one.record.key, one.valueOf(s, mode)})
	}
	return s.selection.valueOf(members)
}

// entries iterates over the entries in the result.
func (c *mapState) entries() iter.Seq[*listEntry] {
	return func(yield func(*listEntry) bool) {
		for w := c.list.all(); w.entry() != nil && yield(w.entry()); w.skip(1) {
		}
	}
}

// valueOf returns the child's value in the result of the map s.
func (one *listEntry) valueOf(s *shape, mode caching) Value {
	return s.selection.row(nil, one.record, one.innerValue(s, mode))
}

// innerValue is like valueOf, without the row around the value.
func (one *listEntry) innerValue(s *shape, mode caching) Value {
	switch {
	case s.form == formKeys:
		return StringValue(one.record.key)
	case one.part != nil:
		return one.part.valueOf(s.each, mode)
	}
	if v := one.value.Load(); v != nil {
		return *v
	}
	v := evalShape(s.each, one.record)
	if mode == cached {
		one.value.Store(new(v))
	}
	return v
}

// compare merges the lists of c and other, skipping shared entries. It calls both for each pair
// with the same sort position. It returns the entries only in c, by key, and those only in other.
func (c *mapState) compare(s *shape, other *mapState, both func(x, y *listEntry)) (deleted map[string]*listEntry, inserted []*listEntry) {
	deleted = make(map[string]*listEntry)
	w := windowPair{c.list.all(), other.list.all()}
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
