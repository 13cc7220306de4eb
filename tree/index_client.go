package tree

import (
	"iter"
	"slices"
	"sync"
)

// An untrusted query pays for the children that it visits, but not for its searches in an index. It therefore uses
// an index only in a map that it evaluates once, and only for a limited number of values.

// maxIndexedValues limits the combinations of the values in the "in" tests of an index's fields, summed over the alternatives of "or".
const maxIndexedValues = 1024

// rangeMemory covers one indexRange in a growing slice, and its indexWalk.
const rangeMemory = 1 << 10

// seenMemory is a key in the set with which a union avoids duplicates, while that set grows.
const seenMemory = 96

// ChooseIndexes returns the indexes that [Query.Evaluate] can use for q: those of a collection that q filters or sorts at its
// own path or in a named field below it. It calls all for the available indexes, at most once, and only if q has such a map.
func (internals) ChooseIndexes(q Query, all func() []Index) (chosen []Index) {
	if !q.shape.searches() {
		return nil
	}
	all = sync.OnceValue(all)
	q.shape.eachNamedSearch(q.at, func(p Path, s *selection) {
		for _, x := range all() {
			x = x.forMap(p)
			if x.record != nil && x.path().Equal(p) && x.mayServe(s) && x.combinations(s, maxIndexedValues) <= maxIndexedValues {
				x.only = s
				chosen = append(chosen, x)
			}
		}
	})
	return chosen
}

// eachNamedSearch is like eachSearch, but only for s and its named fields at any depth.
func (s *shape) eachNamedSearch(p Path, visit func(p Path, which *selection)) {
	if s.selection.searches() {
		visit(p, s.selection)
	}
	for _, f := range s.fields {
		if f.key != anchorKey && f.shape.searches() {
			f.shape.eachNamedSearch(p.Child(f.key), visit)
		}
	}
}

// combinations returns for how many combinations of values the scans of x for s and its alternatives may search. It stops
// counting beyond most.
func (x Index) combinations(s *selection, most int) int {
	count := 1
	for _, o := range x.fields() {
		values, _, _ := s.where.about(o.by).equality()
		count = min(count*max(len(values), 1), most+1)
	}
	for part := range s.alternatives() {
		if count > most {
			break
		}
		count += x.combinations(part, most-count)
	}
	return count
}

// alternatives iterates over the selections for the alternatives of each "or" in s.
func (s *selection) alternatives() iter.Seq[*selection] {
	return func(yield func(*selection) bool) {
		for _, t := range s.where {
			for _, where := range t.of {
				if t.word == wordOr && !yield(s.alternative(where)) {
					return
				}
			}
		}
	}
}

// unsorted returns how many children the scans of x for s and its alternatives have. It omits those that are too long to be used.
func (x Index) unsorted(s *selection) (n int) {
	if x.mayServe(s) {
		n = x.scan(nil, s).size
	}
	if n >= x.state.list.length() {
		n = 0
	}
	for part := range s.alternatives() {
		n += x.unsorted(part)
	}
	return min(n, x.state.list.length())
}

// collectionIn returns the indexed item of t, or nil if it is missing or a leaf.
func (x Index) collectionIn(t *Tree) *record {
	r := t.root.descend(x.path())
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
	x, changes, few := x.basis(r)
	if !few {
		return 0
	}
	bytes := x.movesMemory(changes, b.longest) + int64(x.combinations(x.only, maxIndexedValues))*rangeMemory
	size := int64(0)
	if !x.only.ordered() { // otherwise b covers sorting all children
		size += rankedMemory
	}
	if slices.ContainsFunc(x.only.where, func(t conjunct) bool { return t.word == wordOr }) {
		size += seenMemory
	}
	if size == 0 {
		return bytes
	}
	return bytes + b.cost(int64(x.unsorted(x.only)+changes), size)
}
