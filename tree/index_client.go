package tree

import "slices"

// An untrusted query pays for the children that it visits, but not for its searches in an index. It therefore uses
// an index only in a map that it evaluates once, and only for a limited number of values.

// maxIndexedValues limits the combinations of the values in the "in" tests of an index's fields.
const maxIndexedValues = 1024

// rangeMemory covers one indexRange in a growing slice, and its indexWalk.
const rangeMemory = 1 << 10

// ChooseIndexes returns the indexes that [Query.Evaluate] can use for q: those of a collection that q filters or sorts at its
// own path or in a named field below it. It calls all for the available indexes, at most once, and only if q has such a map.
//
// It is exported for gstate's own packages.
func (q Query) ChooseIndexes(all func() []Index) (chosen []Index) {
	if !q.shape.searches() {
		return nil
	}
	for _, x := range all() {
		if x.record == nil || !x.query.at.HasPrefix(q.at) {
			continue
		}
		s := q.shape.selectionAt(x.query.at[len(q.at):])
		if s != nil && x.mayServe(s) && x.combinations(s) <= maxIndexedValues {
			x.only = s
			chosen = append(chosen, x)
		}
	}
	return chosen
}

// searches reports whether s, which may be nil, or one of its named fields at any depth filters or sorts.
func (s *shape) searches() bool {
	if s == nil {
		return false
	}
	return s.selection != nil && (s.selection.where != nil || s.selection.ordered()) ||
		slices.ContainsFunc(s.fields, func(f field) bool { return f.shape.searches() })
}

// selectionAt returns the selection of the shape that the named fields on p lead to, or nil. The receiver may be nil.
func (s *shape) selectionAt(p Path) *selection {
	switch {
	case s == nil:
		return nil
	case len(p) == 0:
		return s.selection
	}
	i := slices.IndexFunc(s.fields, func(f field) bool { return f.key == p[0] })
	if i < 0 {
		return nil
	}
	return s.fields[i].shape.selectionAt(p[1:])
}

// combinations returns for how many combinations of values a scan of x for s may search. It stops counting beyond maxIndexedValues.
func (x Index) combinations(s *selection) int {
	count := 1
	for _, o := range x.fields() {
		values, _, _ := s.where.about(o.by).equality()
		count = min(count*max(len(values), 1), maxIndexedValues+1)
	}
	return count
}

// collectionIn returns the indexed item of t, or nil if it is missing or a leaf.
func (x Index) collectionIn(t *Tree) *record {
	r := t.root.descend(x.query.at)
	if r == nil || r.isLeaf() {
		return nil
	}
	return r
}

// derivedFor returns the versions of the indexes for t. It omits those for which a scan is cheaper.
func derivedFor(t *Tree, indexes []Index) (derived []Index) {
	for _, x := range indexes {
		r := x.collectionIn(t)
		if r == nil {
			continue
		}
		x = x.derive(r)
		if x.record != nil {
			derived = append(derived, x)
		}
	}
	return derived
}

// useMemory bounds what x, a result of ChooseIndexes, adds to the memory of an evaluation on t: its version for t, its
// ranges, and the children that have to be sorted back into key order.
func (x Index) useMemory(t *Tree, b *scratchBound) int64 {
	r := x.collectionIn(t)
	if r == nil {
		return 0
	}
	changes, few := x.changes(r)
	if !few {
		return 0
	}
	entries := int64(changes) * (x.query.shape.selection.entryMemory() + recordMemory + b.longest)
	bytes := entries + min(int64(changes)*movedMemory, x.state.size.structure) + int64(x.combinations(x.only))*rangeMemory
	if x.only.ordered() {
		return bytes // b covers sorting all children
	}
	return bytes + b.cost(int64(x.scan(nil, x.only).size+changes), rankedMemory)
}
