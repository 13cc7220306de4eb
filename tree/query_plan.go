package tree

import (
	"cmp"
	"iter"
	"slices"
)

// This file chooses the candidates of a selection, for searches, queries and watches alike.

// scan is one way to visit every child that a selection may select. The zero scan stands for none.
type scan struct {
	items  iter.Seq2[Path, *record]
	size   int  // an upper bound on the number of items
	sorted bool // the items are in result order
	// tight reports that an index has applied the whole filter, so that hardly any item is visited in vain.
	tight bool
	// count, if not nil, returns how many items pass the filter, without visiting most of them.
	count func() int
}

// narrower returns the scan with fewer items.
func (a scan) narrower(b scan) scan {
	if a.items == nil || b.items != nil && (b.size < a.size || b.size == a.size && b.count != nil && a.count == nil) {
		return b
	}
	return a
}

// indexGain is the factor by which a scan must reduce the candidates to be worth sorting them.
const indexGain = 4

// unsortedGain is that factor if they need no order. Visiting all children is faster than visiting as many through an index.
const unsortedGain = 2

// plan is the best scans for one selection on one item.
type plan struct {
	// inOrder is the narrowest scan in result order, and narrowest the narrowest other one.
	inOrder, narrowest scan
	// total is the number of all candidates. For a pattern, it is right only if an index has told it.
	total int
}

// takesShortcuts reports whether e may skip candidates of s. Replicas decide by the work of a limited evaluation, so theirs
// takes no shortcut. No replica evaluates a selection that runs backwards.
func (e *evaluation) takesShortcuts(s *selection) bool {
	switch {
	case e == nil:
		return false
	case !e.limited || e.indexes != nil || s.backwards:
		return true
	}
	return e.capped && s.match != nil || (e.capped || e.local) && s.where.mentions(operand{key: true})
}

// plan compares the key order, the keys that the filter names and the indexes of e.
func (s *selection) plan(e *evaluation, r *record) plan {
	p := plan{inOrder: scan{size: r.contents.len()}, total: r.contents.len()}
	switch {
	case s.ordered():
	case s.match != nil:
		p.inOrder = scan{items: s.matchesInOrder(e, r), size: p.total, sorted: true}
	default:
		p.inOrder = s.keyScan(e, r)
	}
	for _, x := range e.indexes {
		if s.match != nil && sameRecord(x.record, r) && x.mayServe(s) {
			p.total = x.state.list.length()
			p.inOrder.size = p.total
		}
	}
	for found := range s.scans(e, r, p.total) {
		if found.sorted {
			p.inOrder = p.inOrder.narrower(found)
		} else {
			p.narrowest = p.narrowest.narrower(found)
		}
	}
	return p
}

// scans iterates over the scans that the filter or an index offers. They can be zero. A union of more than most items is.
func (s *selection) scans(e *evaluation, r *record, most int) iter.Seq[scan] {
	return func(yield func(scan) bool) {
		more := yield(s.namedKeys(e, r))
		for _, x := range e.indexes {
			more = more && (!sameRecord(x.record, r) || !x.mayServe(s) || yield(x.scan(e, s)))
		}
		for _, t := range s.where {
			more = more && (t.word != wordOr || yield(s.union(e, r, t, most)))
		}
	}
}

// alternative returns the selection for one alternative of an "or" in s. It keeps the other tests of s, which may
// lead an index of several fields.
func (s *selection) alternative(where condition) *selection {
	tests := slices.DeleteFunc(slices.Clone(s.where), func(t conjunct) bool { return t.tests == nil })
	return &selection{match: s.match, where: append(tests, where...), limit: noLimit, partOf: cmp.Or(s.partOf, s)}
}

// union returns the children that may satisfy the "or" t, if each alternative has a scan, and these have fewer than most items.
func (s *selection) union(e *evaluation, r *record, t conjunct, most int) (all scan) {
	parts := make([]scan, 0, min(len(t.of), most))
	for _, where := range t.of {
		if len(parts) >= most || !e.step(len(s.where)+len(where)) {
			return scan{}
		}
		var part scan
		for found := range s.alternative(where).scans(e, r, most-all.size) {
			part = part.narrower(found)
		}
		all.size += part.size
		if part.items == nil || all.size >= most {
			return scan{}
		}
		parts = append(parts, part)
	}
	all.items = func(yield func(Path, *record) bool) {
		seen := make(map[string]bool)
		for _, part := range parts {
			for path, child := range part.items {
				if !seen[child.key] && !yield(path, child) {
					return
				}
				seen[child.key] = true
			}
		}
	}
	return all
}

// source returns the candidates of s, and reports whether they are already in result order. The
// candidates are nil if they are all items, and have to be sorted.
func (s *selection) source(e *evaluation, r *record) (items iter.Seq2[Path, *record], sorted bool) {
	if !e.takesShortcuts(s) {
		if s.ordered() {
			return nil, false
		}
		return s.items(e, r), true
	}
	p := s.plan(e, r)
	_, wanted := s.window(p.total)
	switch n := int64(p.narrowest.size); {
	case p.narrowest.items == nil || p.narrowest.size > p.inOrder.size/indexGain:
		return p.inOrder.items, p.inOrder.sorted
	case p.inOrder.sorted && s.limit != noLimit && int64(wanted)*int64(p.inOrder.size) < n*n:
		// If the matches are spread evenly, the page is full before n children have been visited.
		return s.withFallback(e, wanted, p.inOrder, p.narrowest), true
	}
	return p.narrowest.items, false
}

// anyOrder returns a scan for a caller that needs no order, without items unless it reduces the candidates by gain.
func (s *selection) anyOrder(e *evaluation, r *record, gain int) scan {
	if s == nil || s.where == nil || !e.takesShortcuts(s) {
		return scan{}
	}
	p := (&selection{match: s.match, where: s.where, limit: noLimit, partOf: cmp.Or(s.partOf, s)}).plan(e, r)
	best := p.inOrder.narrower(p.narrowest)
	if best.size > p.total/gain {
		best.items = nil
	}
	return best
}

// counted returns the number of selected children of r, and false if only the selection itself can tell that.
func (s *selection) counted(e *evaluation, r *record) (n int, ok bool) {
	best := s.anyOrder(e, r, unsortedGain)
	switch {
	case best.count != nil && s.after == nil:
		n = best.count()
	case best.items == nil:
		return 0, false
	default:
		var unused candidate
		for path, item := range best.items {
			n += boolOrder(s.selects(e, path, item, &unused))
			if s.limit != noLimit && n-s.offset >= s.limit {
				break
			}
		}
	}
	from, to := s.window(n)
	return to - from, true
}

// wanted returns how many selected children of r it takes to fill the window.
func (s *selection) wanted(r *record) int {
	_, to := s.window(r.contents.len())
	return to
}

// withFallback follows inOrder until that has cost as much as all of narrow, and then continues with the
// sorted remainder of narrow. Matches that are far from the start thus at most double the cost.
// wanted is how many selected children fill the window. inOrder may yield nil for a step that has found no child.
func (s *selection) withFallback(e *evaluation, wanted int, inOrder, narrow scan) iter.Seq2[Path, *record] {
	return func(yield func(Path, *record) bool) {
		visited, last := 0, candidate{}
		for path, child := range inOrder.items {
			if child != nil {
				if !yield(path, child) {
					return
				}
				last.path, last.record = path, child
			}
			if visited++; visited < narrow.size {
				continue
			}
			rest := *s
			rest.offset, rest.limit = 0, wanted
			if last.record != nil {
				last = s.candidate(e, last.path, last.record)
				// A walk of a pattern can begin with items that precede the cursor.
				if s.isAfter(last, chronological) {
					rest.resume(last)
				}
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
