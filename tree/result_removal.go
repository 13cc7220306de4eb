package tree

import "slices"

// Removal is the removal of one item, with the items along its path. Many results can share those lookups,
// but not concurrently.
//
// It is exported for gstate's own packages.
type Removal struct {
	path Path
	// along has an element for each prefix of path, from the root on. A missing item is nil.
	along []struct{ before, after *record }
	// walker is reused, because it would escape to the heap in each call of SeesRemoval.
	walker removalWalker
}

// NewRemoval returns the removal of the item at p. before and after are the trees around the change that removed it.
func (internals) NewRemoval(p Path, before, after *Tree) *Removal {
	along := make([]struct{ before, after *record }, len(p)+1)
	along[0].before, along[0].after = before.root, after.root
	for i, key := range p {
		along[i+1].before, along[i+1].after = along[i].before.child(key), along[i].after.child(key)
	}
	return &Removal{path: p, along: along}
}

// above returns the records of the ancestor from which rest leads to the removed item.
func (r *Removal) above(rest Path) (before, after *record) {
	item := r.along[len(r.path)-len(rest)]
	return item.before, item.after
}

// SeesRemoval reports whether a removal concerns the result.
//
// certain is true if the item is in the result, or has a descendant there. It is also true if the
// removal makes a child of a map pass or fail a filter, changes its sort values, or shifts a page.
// possible is true in addition if only a comparison of results can tell, as for the target of a link.
//
// r should be the result for the tree before or after the removal. It may be one for another tree: its pages then
// stand in for those at the time of the removal, and the children that it lists count as selected.
// SeesRemoval visits only the items along the removed path, and those below it that a pattern can match.
func (internals) SeesRemoval(r *Result, removal *Removal) (certain, possible bool) {
	q, p, root := &r.query, removal.path, removal.along[0]
	w := &removal.walker
	*w = removalWalker{removal: removal, before: evaluation{root: root.before}, after: evaluation{root: root.after}}
	switch {
	case q.at.HasPrefix(p):
		w.certain = removal.along[len(p)].before.descend(q.at[len(p):]) != nil
	case !p.HasPrefix(q.at):
	case r.full != nil && (r.full.err != nil || q.shape.overlaps(false)):
		w.possible = true // the walk would have no bound
	default:
		item := removal.along[len(q.at)]
		w.item(q.shape, r.root, item.before, p[len(q.at):])
	}
	return w.certain, w.certain || w.possible || r.full != nil && (q.shape.anchored() || r.full.follows(p))
}

// follows reports whether the item at p is, contains or is inside the target of a followed link.
func (r *fullResult) follows(p Path) bool {
	for n := range len(p) + 1 {
		i, found := slices.BinarySearchFunc(r.followed, p[:n], comparePaths)
		if found || n == len(p) && i < len(r.followed) && r.followed[i].HasPrefix(p) {
			return true
		}
	}
	return false
}

// removalWalker follows the path of a removed item through a query. In its methods, x and y are the
// records of one item before and after the removal, and rest leads from them to the removed item.
type removalWalker struct {
	removal           *Removal
	before, after     evaluation
	certain, possible bool
}

// item visits an item that is in the result with the shape s. p is its part, or nil if that is unknown.
func (w *removalWalker) item(s *shape, p *part, x *record, rest Path) {
	if p == nil {
		p = new(part)
	}
	switch {
	case x == nil:
	case s == nil || len(rest) == 0:
		removed, _ := w.removal.above(nil)
		w.certain = w.certain || removed != nil
	case s.form == formTyped && s.isMarshaled():
		_, y := w.removal.above(rest)
		before := evalShape(s, x)
		w.certain = w.certain || before.has(rest)
		w.possible = w.possible || y != nil && !before.Equal(evalShape(s, y))
	case s.form == formTyped:
		child, _ := w.removal.above(rest[1:])
		inner, child := s.typedChild(child)
		w.item(inner, nil, child, rest[1:])
		// An omitted element can decide whether the item is an array.
		_, y := w.removal.above(rest)
		w.possible = w.possible || y != nil && s.typedKind(x.kind()) != s.typedKind(y.kind())
	case s.form == formLeaves:
		child, _ := w.removal.above(rest[1:])
		w.certain = w.certain || len(rest) == 1 && child != nil && child.isLeaf()
	case s.form == formFields:
		if i := slices.IndexFunc(s.fields, func(f field) bool { return f.key == rest[0] }); i >= 0 {
			var inner *part
			if p.fields != nil {
				inner = p.fields[i]
			}
			child, _ := w.removal.above(rest[1:])
			w.item(s.fields[i].shape, inner, child, rest[1:])
		}
	case s.selection != nil && s.selection.match != nil:
		w.matches(s, p.mapState, rest)
	default:
		x, y := w.removal.above(rest[1:])
		w.child(s, p.mapState, nil, x, y, rest[1:])
	}
}

// matches visits the matches of the pattern of s that are above, at or below the removed item.
func (w *removalWalker) matches(s *shape, c *mapState, rest Path) {
	var x, y *record
	match := s.selection.match
	at, matches := match.start(), false
	for i, key := range rest {
		x, y = w.removal.above(rest[i+1:])
		if x == nil {
			return
		}
		if at, matches = match.step(at, key); matches {
			path := rest[:i+1]
			w.child(s, c, path, x.withPathKey(path), y.withPathKey(path), rest[i+1:])
		}
		if at == 0 || x.isLeaf() {
			return
		}
	}
	below := patternWalker{&w.before, match, func(path Path, match *record) bool {
		w.child(s, c, path, match, nil, nil)
		return !w.certain
	}}
	below.beneath(x, at, slices.Clone(rest))
}

// child visits a child of the map s, or the match at path. c is the state of the map, or nil if that is unknown.
func (w *removalWalker) child(s *shape, c *mapState, path Path, x, y *record, rest Path) {
	if x == nil {
		return
	}
	which := s.selection
	was, wasSelected := which.evaluate(&w.before, path, x)
	listed := c.find(which, was)
	if len(rest) == 0 {
		w.certain = w.certain || listed != nil
		if wasSelected {
			w.member(s, c, was)
		}
		return
	}
	// The removed item is inside the child, where the filter or the order may have read it.
	is, isSelected := which.evaluate(&w.after, path, y)
	if wasSelected != isSelected || isSelected && which.ordered() && s.form != formCount && which.compare(was, is) != 0 {
		if wasSelected {
			w.member(s, c, was)
		}
		if isSelected {
			w.member(s, c, is)
		}
	}
	switch {
	case s.form != formEach:
	case listed != nil:
		w.item(s.each, listed.part, x, rest)
	case !wasSelected:
	case !which.windowed() || c != nil && which.offset == 0 && c.reaches(which, was):
		w.item(s.each, nil, x, rest)
	case c == nil:
		w.possible = true
	}
}

// member records that a selected child has joined or left the list of the map s.
func (w *removalWalker) member(s *shape, c *mapState, child candidate) {
	switch which := s.selection; {
	case !which.windowed():
		w.certain = true
	case c == nil || s.form == formCount || which.offset > 0 && c.list.length() == 0:
		w.possible = true
	case c.reaches(which, child):
		w.certain = true
	}
}

// windowed reports whether s has an offset or a limit.
func (s *selection) windowed() bool { return s != nil && (s.offset > 0 || s.limit != noLimit) }

// evaluate returns the candidate for item, which may be nil, and whether it passes the filter and the cursor.
func (s *selection) evaluate(e *evaluation, path Path, item *record) (c candidate, selected bool) {
	if s == nil || item == nil {
		return candidate{record: item}, item != nil
	}
	c = s.candidate(e, path, item)
	return c, s.where.holds(e, item) && s.isAfter(c, chronological)
}

// reaches reports whether a selected child is in the page c or precedes it.
func (c *mapState) reaches(s *selection, child candidate) bool {
	n := c.list.length()
	return n != s.limit || n > 0 && s.compare(child, c.list.at(n-1).candidate) <= 0
}

// find returns the entry with the name and the sort values of child, or nil. The receiver may be nil.
func (c *mapState) find(s *selection, child candidate) *listEntry {
	if c == nil || c.list.length() == 0 {
		return nil
	}
	wanted := listEntry{candidate: child}
	found := c.list.at(c.list.search(func(one *listEntry) bool { return s.compareEntries(one, &wanted) >= 0 }))
	if found == nil || s.compareEntries(found, &wanted) != 0 {
		return nil
	}
	return found
}
