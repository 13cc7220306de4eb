package tree

import (
	"iter"
	"slices"
)

// scan is one way to visit every child that a selection may select.
type scan struct {
	items  iter.Seq2[Path, *record]
	size   int  // an upper bound on the number of items
	sorted bool // the items are in result order
}

// indexGain is the factor by which a scan must reduce the candidates to be worth sorting them.
const indexGain = 4

// maxMerged is the number of ranges beyond which merging all their children can cost more than a scan in key order.
const maxMerged = 4

// source returns the candidates of s, and reports whether they are already in result order. The
// candidates are nil if they are all items, and have to be sorted.
func (s *selection) source(e *evaluation, r *record) (items iter.Seq2[Path, *record], sorted bool) {
	// Replicas decide by the work of a limited evaluation, so it takes no shortcut. Only a capped one is a client's.
	// No replica evaluates a selection that runs backwards.
	if e == nil || e.limited && e.indexes == nil && (s.match == nil || !e.capped) && !s.backwards {
		if s.ordered() {
			return nil, false
		}
		return s.items(e, r), true
	}
	inOrder, narrowest := scan{size: r.contents.len()}, scan{}
	switch {
	case s.ordered():
	case s.match != nil:
		inOrder = scan{items: s.matchesInOrder(e, r), sorted: true}
	default:
		inOrder = s.keyScan(e, r)
	}
	total, counted := r.contents.len(), false
	for _, x := range e.indexes {
		if !sameRecord(x.record, r) || !x.mayServe(s) {
			continue
		}
		if s.match != nil && !counted { // only an index knows how many items match
			total, counted = x.state.list.length(), true
			inOrder.size = total
		}
		found, best := x.scan(e, s), &narrowest
		if found.sorted {
			best = &inOrder
		}
		if best.items == nil || found.size < best.size {
			*best = found
		}
	}
	_, wanted := s.window(total)
	switch n := int64(narrowest.size); {
	case narrowest.items == nil || narrowest.size > inOrder.size/indexGain:
		return inOrder.items, inOrder.sorted
	case inOrder.sorted && s.limit != noLimit && int64(wanted)*int64(inOrder.size) < n*n:
		// If the matches are spread evenly, the page is full before n children have been visited.
		return s.withFallback(e, wanted, inOrder, narrowest), true
	}
	return narrowest.items, false
}

// wanted returns how many selected children of r it takes to fill the window.
func (s *selection) wanted(r *record) int {
	_, to := s.window(r.contents.len())
	return to
}

// withFallback follows inOrder until that has cost as much as all of narrow, and then continues with the
// sorted remainder of narrow. Matches that are far from the start thus at most double the cost.
// wanted is how many selected children fill the window.
func (s *selection) withFallback(e *evaluation, wanted int, inOrder, narrow scan) iter.Seq2[Path, *record] {
	return func(yield func(Path, *record) bool) {
		visited := 0
		for path, child := range inOrder.items {
			if !yield(path, child) {
				return
			}
			if visited++; visited < narrow.size {
				continue
			}
			rest := *s
			rest.offset, rest.limit = 0, wanted
			// A walk of a pattern can begin with items that precede the cursor.
			if last := s.candidate(e, path, child); s.isAfter(last, chronological) {
				rest.resume(last)
			}
			for _, c := range rest.sorted(e, narrow.items, 0, false) {
				if !yield(c.path, c.record) {
					break
				}
			}
			return
		}
	}
}

// resume makes c the cursor of s, which must have no repeated sort fields.
func (s *selection) resume(c candidate) {
	s.last, s.after = c, append(slices.Clip(c.by), StringValue(c.record.key))
}

// scan returns the children in x that may satisfy s. Equalities on the leading fields split the index into
// ranges, and the tests of the next field narrow those. If each range is in the order of s, they are merged.
func (x Index) scan(e *evaluation, s *selection) scan {
	ranges := []indexRange{{list: x.state.list, to: x.state.list.length()}}
	fields, order := x.fields(), s.order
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
	for _, r := range ranges {
		found.size += r.to - r.from
	}
	found.items = func(yield func(Path, *record) bool) {
		visit := func(one *listEntry) bool { return e.spend(1) && yield(one.path, one.record) }
		var walks []*indexWalk
		for _, r := range ranges {
			if found.sorted {
				walks = append(walks, s.walk(r, byField && order[0].descending))
			} else if w := (indexWalk{window: r.window()}); !w.drain(visit) {
				return
			}
		}
		s.merge(walks, visit)
	}
	return found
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
