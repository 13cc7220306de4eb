package tree

import "slices"

// indexBinding tells a shape where it is evaluated, and where it finds indexes.
type indexBinding struct {
	at     Path
	lookUp func(Query) []Index
}

// WithIndexes returns a query equal to q whose results use indexes, except in a map inside another map. Whenever they
// evaluate a map from scratch, they call lookUp for the indexes that may serve a query. Those can belong to any version
// of the tree. The new query must not be moved with [Query.At].
func (internals) WithIndexes(q Query, lookUp func(Query) []Index) Query {
	q.shape = q.shape.withIndexes(q.at, lookUp)
	return q
}

func (s *shape) withIndexes(p Path, lookUp func(Query) []Index) *shape {
	if !s.searches() {
		return s
	}
	bound := *s
	bound.indexes, bound.fields = &indexBinding{p, lookUp}, slices.Clone(s.fields)
	for i, f := range s.fields {
		if f.key != anchorKey && f.shape.searches() {
			bound.fields[i].shape = f.shape.withIndexes(p.Child(f.key), lookUp)
		}
	}
	return &bound
}

// boundIndexes returns the indexes for an evaluation of all of q on root.
func (q Query) boundIndexes(root *record) []Index {
	if q.shape == nil || q.shape.indexes == nil {
		return nil
	}
	return q.usable(root, q.shape.indexes.lookUp(q))
}

// noRoot is the root for an evaluation that reaches no link.
var noRoot = New().root

// planner returns an evaluation with which the map s of an incremental result finds its candidates in r, or nil if it
// has to visit all of them.
func (s *shape) planner(r *record) *evaluation {
	if s.indexes == nil || !s.selection.searches() {
		return nil
	}
	at := s.indexes.at
	indexes := s.indexes.lookUp(Query{at, &shape{form: formKeys, selection: s.selection}})
	return &evaluation{root: noRoot, indexes: s.selection.usable(at, r, indexes)}
}

// shortlist returns the children of r that the map s may select, or the zero scan if they are too many to sort.
func (s *shape) shortlist(r *record) scan {
	if s.selection == nil || s.selection.where == nil {
		return scan{}
	}
	return s.selection.anyOrder(s.planner(r), r, indexGain)
}

// countedByPlan returns the count of a new mapState, and false if that takes a scan.
func (s *shape) countedByPlan(r *record) (count int, ok bool) {
	if s.form != formCount || s.selection == nil || s.selection.where == nil {
		return 0, false
	}
	all := *s.selection
	all.offset, all.limit = 0, noLimit
	return all.counted(s.planner(r), r)
}

// A short page needs no source while an index has its entries in order. It is read from the index again after each
// change that reaches it. Its Order stays empty meanwhile; see Order.Defer.

// isShortPage reports whether the window of the page s is near enough to its cursor to be read again after a change.
func (s *shape) isShortPage() bool {
	which := s.selection
	return which.limit != noLimit && which.limit <= largePage && which.offset <= largePage-which.limit
}

// inIndexOrder returns the children of r that the map s selects, in order, or the zero scan if no index has just those.
// An unchanged child can move into a page, so r must have no links that it could reach.
func (s *shape) inIndexOrder(r *record) scan {
	if r == nil || r.isLeaf() || r.hasLinks() {
		return scan{}
	}
	e := s.planner(r)
	if e == nil || e.indexes == nil {
		return scan{}
	}
	// Without a limit, a plan would not merge many ranges.
	page := *s.selection
	page.limit = largePage
	for found := range page.scans(e, r, 0) {
		if found.sorted && found.tight {
			return found
		}
	}
	return scan{}
}

// indexedWindow returns the entries of the page s in r, without their results, and false if it needs a source.
func (s *shape) indexedWindow(r *record) (_ listWindow, ok bool) {
	if !s.order.isDeferred() {
		return listWindow{}, false
	}
	found := s.inIndexOrder(r)
	if found.items == nil {
		return listWindow{}, false
	}
	var entries []*listEntry
	which := s.selection
	for path, child := range found.items {
		if len(entries) == which.offset+which.limit {
			break
		}
		one := s.entryFor(path, child)
		if one != nil {
			entries = append(entries, one)
		}
	}
	from, to := which.window(len(entries))
	return newEntryList(entries[from:to]).all(), true
}

// staysDeferred reports whether the pages of the source s need no source for b, given that they needed none for a, which
// may be nil. Looking up an index costs more than testing a change, so it does so only if a page may have to be read again.
func (s *shape) staysDeferred(a, b *record) bool {
	return a != nil && !b.hasLinks() && !s.selectsChange(a, b, nil) || s.inIndexOrder(b).items != nil
}

// selectsChange reports whether a child that differs between a and b passes the filter and the cursor of the map s in either
// version, and does not sort after last, which may be nil.
func (s *shape) selectsChange(a, b *record, last *listEntry) bool {
	var probe listEntry
	selects := func(path Path, child *record) bool {
		one := s.probeFor(&probe, path, child)
		return one != nil && (last == nil || s.selection.compareEntries(one, last) <= 0)
	}
	return !s.selection.pairs(a, b, func(path Path, x, y *record) bool { return !selects(path, x) && !selects(path, y) })
}

// reachedBy reports whether a difference between a and b is in or before the window of the page c.
func (c *mapState) reachedBy(s *shape, a, b *record) bool {
	if !s.selectsChange(a, b, nil) {
		return false
	}
	which := s.selection
	var last *listEntry
	n := c.list.length()
	if n > 0 && n == which.limit {
		// c can stand in for the equal page of another tree, in which the last entry had other sort values.
		last = c.list.at(n - 1)
		current := s.entryFor(last.path, last.in(a))
		if current == nil || which.compareEntries(current, last) != 0 {
			return true
		}
	}
	return s.selectsChange(a, b, last)
}

// in returns the entry's child or match in another version of its map's item, or nil.
func (one *listEntry) in(r *record) *record {
	if one.path == nil {
		return r.child(one.record.key)
	}
	return r.descend(one.path).withPathKey(one.path)
}

// StartsWithin reports whether the first [Result] of q for t is read from its indexes, without visiting more than so many
// children of any map. It returns true for a result that is not incremental, which uses indexes as [Query.Evaluate] does.
func (internals) StartsWithin(q Query, t *Tree, children int) bool {
	r := t.root.descend(q.at)
	return !q.shape.incremental(r) || q.shape.startsWithin(r, children)
}

func (s *shape) startsWithin(r *record, children int) bool {
	switch {
	case r == nil || r.isLeaf() || !s.searches():
		return true
	case s.form == formFields:
		return !slices.ContainsFunc(s.fields, func(f field) bool { return !f.shape.startsWithin(r.child(f.key), children) })
	case s.form == formCount:
		found := s.selection.anyOrder(s.planner(r), r, unsortedGain)
		return found.count != nil && s.selection.after == nil || found.items != nil && found.size <= children
	case s.isPage() && s.isShortPage() && s.inIndexOrder(r).items != nil:
		return true
	}
	found := s.shortlist(r)
	return found.items != nil && found.size <= children
}
