package tree

import "slices"

// maxMerged is the number of ranges beyond which merging all their children can cost more than a scan in key order.
const maxMerged = 4

// scan returns the children in x that may satisfy s. Equalities on the leading fields split the index into
// ranges, and the tests of the next field narrow those. If each range is in the order of s, they are merged.
func (x Index) scan(e *evaluation, s *selection) scan {
	ranges := []indexRange{{list: x.state.list, to: x.state.list.length()}}
	fields, order, applied := x.fields(), s.order, 0
	// The index is sorted by stored values, which says nothing about strings that a typed search converts,
	// or about keys in another case.
	unordered := func(o operand) bool {
		if !o.indexed(x.state.list.root, len(x.fields())-len(fields)) {
			return true
		}
		if own := o.ownOrder(); own != nil {
			return !own.sorts(x.state.list.root, len(x.fields())-len(fields))
		}
		return o.view != nil && o.view.convert != nil && slices.ContainsFunc(ranges, indexRange.hasStrings)
	}
	for len(fields) > 0 {
		where := slices.DeleteFunc(s.where.about(fields[0].by), func(t conjunct) bool { return unordered(t.operand) })
		values, _, equality := where.equality()
		if len(ranges) > 1 && len(values) > x.state.list.length()/len(ranges) {
			where, equality = nil, false // more searches than children
		}
		applied += where.bounds()
		var parts []indexRange
		for _, r := range ranges {
			parts = append(parts, r.narrow(where)...)
		}
		if ranges = parts; !equality {
			break
		}
		for i := range ranges {
			ranges[i].column++
		}
		if len(order) == 1 && order[0].by.is(fields[0].by) {
			order = nil // the field is constant in each range
		}
		fields = fields[1:]
	}
	byField := len(fields) == 1 && len(order) == 1 && order[0].by.is(fields[0].by) && !unordered(order[0].by)
	found := scan{sorted: byField || len(fields)+len(order) == 0}
	if len(ranges) > maxMerged && !s.ordered() && s.limit == noLimit {
		found.sorted = false
	}
	// Entries with equal fields are in the order of their paths, so those of one map of a group are adjacent.
	mixed := x.within != nil && len(fields) > 0
	for i, r := range ranges {
		if x.within != nil && !mixed {
			ranges[i] = r.inside(x.within)
		}
		found.size += ranges[i].to - ranges[i].from
	}
	if !mixed {
		found.tight, found.count = applied == s.where.tests(), x.counter(e, s.where, ranges, len(x.fields())-len(fields))
	}
	walker, sorted := x.forEntries(s), found.sorted
	found.items = func(yield func(Path, *record) bool) {
		visit := func(one *listEntry) bool { return e.spend(1) && yield(x.candidateOf(one)) }
		var walks []*indexWalk
		for _, r := range ranges {
			if sorted {
				walks = append(walks, walker.walk(r, byField && order[0].descending))
			} else if w := (indexWalk{window: r.window()}); !w.drain(visit) {
				return
			}
		}
		walker.merge(walks, visit)
	}
	if mixed {
		return x.withoutOthers(e, s, found)
	}
	return found
}

// bounds returns the number of tests in c that narrow an index.
func (c condition) bounds() (n int) {
	for _, t := range c {
		for _, test := range t.tests {
			n += boolOrder(test.operator != "!=")
		}
	}
	return n
}

func (x indexRange) window() listWindow { return listWindow{x.list.cursor(x.from), x.to - x.from} }

// indexWalk visits window from its start, and then rest from its end.
type indexWalk struct {
	window listWindow
	rest   indexRange
	// grouped visits the children of rest that have equal fields in ascending key order.
	grouped bool
	// head is the entry that a merge has taken and not yet visited, and sortsAs its candidate in the selection.
	head    *listEntry
	sortsAs candidate
}

// walk returns a walk over the children of x that follow the cursor, in result order.
func (s *selection) walk(x indexRange, descending bool) *indexWalk {
	follows := func(one *listEntry) bool { return s.isAfter(s.candidate(nil, one.path, one.record), chronological) }
	w := &indexWalk{grouped: descending}
	switch {
	case s.after == nil && (descending || s.backwards):
		w.rest = x
	case s.backwards:
		w.rest = x.part(x.from, x.search(func(one *listEntry) bool { return !follows(one) }))
	case descending:
		side := func(one *listEntry) int {
			return s.compareFields(new(s.candidate(nil, one.path, one.record)), &s.last, chronological)
		}
		x.to = x.search(func(one *listEntry) bool { return side(one) < 0 })
		if w.rest = x; x.from < x.to { // the cursor may be inside the last group
			w.rest.to = x.lastGroup()
			w.window = x.part(x.part(w.rest.to, x.to).search(follows), x.to).window()
		}
	default:
		w.window = x.part(x.search(follows), x.to).window()
	}
	return w
}

// next returns the next child, or nil at the end.
func (w *indexWalk) next() *listEntry {
	if w.window.remaining == 0 {
		if w.rest.from == w.rest.to {
			return nil
		}
		start := w.rest.to - 1
		if w.grouped {
			start = w.rest.lastGroup()
		}
		w.window = w.rest.part(start, w.rest.to).window()
		w.rest.to = start
	}
	child := w.window.entry()
	w.window.skip(1)
	return child
}

// drain visits the remaining children. It stops and returns false if visit does.
func (w *indexWalk) drain(visit func(*listEntry) bool) bool {
	for child := w.next(); child != nil; child = w.next() {
		if !visit(child) {
			return false
		}
	}
	return true
}

// merge visits the children of all walks in result order, until visit returns false.
func (s *selection) merge(walks []*indexWalk, visit func(*listEntry) bool) {
	advance := func(w *indexWalk) (ended bool) {
		w.head = w.next()
		if w.head != nil {
			w.sortsAs = s.candidate(nil, w.head.path, w.head.record)
		}
		return w.head == nil
	}
	lastFirst := func(a, b *indexWalk) int { return s.compare(b.sortsAs, a.sortsAs) }
	walks = slices.DeleteFunc(walks, advance)
	slices.SortFunc(walks, lastFirst)
	for len(walks) > 0 {
		w := walks[len(walks)-1]
		switch walks = walks[:len(walks)-1]; {
		case !visit(w.head):
			return
		case len(walks) == 0:
			w.drain(visit)
		case !advance(w):
			at, _ := slices.BinarySearchFunc(walks, w, lastFirst)
			walks = slices.Insert(walks, at, w)
		}
	}
}
