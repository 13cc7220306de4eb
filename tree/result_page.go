package tree

import "cmp"

// A page is the state of a map with an offset, a limit or a cursor. Its list has only the
// children in that window. It copies them from its source: the state of the same map without
// the window, which has no cached values and can therefore be shared; see Order.

// largePage is the length beyond which a page keeps a shared source. Comparing two versions of
// the source skips the chunks that they share, whereas a page without one reads its whole window.
const largePage = 256

// isPage reports whether the state of the map s is a page.
func (s *shape) isPage() bool {
	which := s.selection
	return which != nil && s.form != formCount && (which.offset > 0 || which.limit != noLimit || which.after != nil)
}

// sourceShape returns the shape of the source of the page s.
func (s *shape) sourceShape() *shape {
	all := s.selection
	return setWidth(&shape{form: formKeys, indexes: s.indexes, selection: &selection{
		match: all.match, where: all.where, order: all.order, sortBy: all.sortBy, limit: noLimit, backwards: all.backwards, typed: all.typed,
	}})
}

// windowOf returns the range of a source's list that the cursor, offset and limit select.
func (s *selection) windowOf(l entryList) listWindow {
	first := 0
	if s.after != nil {
		first = l.search(func(one *listEntry) bool { return s.isAfter(one.candidate, chronological) })
	}
	from, to := s.window(l.length() - first)
	return listWindow{l.cursor(first + from), to - from}
}

// newPage evaluates the page s on r.
func newPage(s *shape, r *record) *mapState {
	w, indexed := s.indexedWindow(r)
	if indexed {
		return pageOf(s, w)
	}
	source := s.order.sourceAt(r)
	if source == nil {
		source = newMapState(s.sourceShape(), r)
	}
	c := pageOf(s, s.selection.windowOf(source.list))
	c.source, c.sourceOf = c.keep(s, source, r)
	return c
}

// pageOf returns the page s with the entries in w, and without a source.
func pageOf(s *shape, w listWindow) *mapState {
	c, entries := new(mapState), make([]*listEntry, 0, w.remaining)
	for ; w.entry() != nil; w.skip(1) {
		entries = append(entries, c.admit(s, &listEntry{candidate: w.entry().candidate}, nil))
	}
	c.list = newEntryList(entries)
	return c
}

// keep returns what the page c keeps of its source for r.
//
// A short page keeps nothing if its order has that source, so a reader that holds on to the page
// retains only the page. Such a page is also the result for every later tree in which its window
// is the same. To make that true of an equal page that does keep a source, the source comes with
// its record.
func (c *mapState) keep(s *shape, source *mapState, r *record) (*mapState, *record) {
	switch {
	case s.order == nil || c.list.length() > largePage:
		return source, nil
	case source == s.order.currentAt(r):
		return nil, nil
	}
	return source, r
}

// nextPage implements next for a page.
func (c *mapState) nextPage(s *shape, a, b *record) *mapState {
	source := s.order.currentAt(b)
	switch {
	case source != nil:
	case c.source != nil:
		source = c.source.next(s.sourceShape(), cmp.Or(c.sourceOf, a), b)
	case s.order.isDeferred() && !c.reachedBy(s, a, b):
		return c
	default:
		w, indexed := s.indexedWindow(b)
		if indexed {
			return c.withChanges(s, windowPair{c.list.all(), w})
		}
		if source = s.order.sourceAt(b); source == nil {
			return newPage(s, b)
		}
	}
	next := c
	if source != c.source {
		w := windowPair{c.list.all(), s.selection.windowOf(source.list)}
		if c.source != nil && c.list.length() > largePage {
			w.left = s.selection.windowOf(c.source.list)
		}
		next = c.withChanges(s, w)
	}
	source, of := next.keep(s, source, b)
	if next == c {
		if source == c.source && of == c.sourceOf {
			return c
		}
		next = &mapState{list: c.list, size: c.size}
	}
	next.source, next.sourceOf = source, of
	return next
}

// withChanges returns the page whose window is the right side of w, or c itself if that has not
// changed. The left side is the window of c.
func (c *mapState) withChanges(s *shape, w windowPair) *mapState {
	x, y := w.next(s.selection)
	if x == nil && y == nil {
		return c
	}
	next, edit := &mapState{size: c.size}, c.list.edit(s.selection.compareEntries)
	var added []*listEntry
	removed := make(map[string]*listEntry)
	for ; x != nil || y != nil; x, y = w.next(s.selection) {
		if x != nil {
			x = edit.find(x)
			removed[x.record.key], next.size = x, next.size.minus(x.footprint(s))
		}
		if y != nil {
			added = append(added, y) // later, because a child that has moved may be removed later
		} else {
			edit.remove(x)
		}
	}
	for _, y := range added {
		edit.put(next.admit(s, &listEntry{candidate: y.candidate}, removed[y.record.key]))
	}
	next.list = edit.list()
	return next
}
