package tree

import (
	"encoding/binary"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// Route is the equality terms of a filter on the entries of a collection. Only an entry whose fields have the required
// values can pass the filter, so the old and new values of a changed entry tell which filters the change can concern.
// Such an entry is on the route. A Route is immutable.
//
// It is exported for gstate's own packages.
type Route struct {
	// Axis is equal for routes that test the same fields of the same entries in the same way. Among those, Values is
	// equal for routes that require the same values.
	Axis, Values string
	// Keys has the keys of the entries on the route, sorted; see [Route.Changes]. All routes have the same first
	// key, which is that of an entry whose values depend on the target of a link.
	Keys []uint64

	at Path
	// terms has the pattern, and one conjunct with one test for each field.
	terms selection
	// typed filters follow no links.
	typed bool
}

const (
	// noEntry and linkedEntry are the keys that are no hashes.
	noEntry, linkedEntry = 0, 1
	// maxRouteKeys limits the combinations of values in "in" terms. A term that would exceed it is left to the filter.
	maxRouteKeys = 1024
	// tagMissing stands for a missing field in the input of a key. No equivalence key begins with it.
	tagMissing = 0xfe
)

// noItems is the tree in which the links of a route's fields are resolved. It is immutable.
var noItems = New()

// RouteOf returns the route of a query that filters the children or matches at its path, or nil if it has none.
//
// It is exported for gstate's own packages.
func RouteOf(q Query) *Route {
	s := q.shape
	if s == nil || s.selection == nil || s.selection.match.hasAnyKeys() || s.width > freeWidth || !s.incremental(nil) {
		return nil
	}
	return newRoute(q.at, s.selection, false)
}

// RouteFor returns the route of the filter of [FilterFor], or nil if it has none or is invalid.
//
// It is exported for gstate's own packages.
func RouteFor[T any](g Group, where Condition) *Route {
	s, err := Search{Where: where}.selection(planOf(reflect.TypeFor[T]()), g)
	if err != nil {
		return nil
	}
	return newRoute(g.at, s, true)
}

// newRoute uses all equalities together, because it cannot know which of them tells the watches apart.
func newRoute(at Path, s *selection, typed bool) *Route {
	terms := s.where.routable()
	if terms == nil {
		return nil
	}
	axis := appendString(fmt.Append(AppendPath(nil, at), typed), s.match.String())
	values, sums := []byte(nil), []keySum{emptyKeySum}
	for _, t := range terms {
		if axis = appendString(axis, t.word); typed {
			axis = t.operand.view.zero.AppendEquivalenceKey(axis)
		}
		required := t.tests[0].required()
		values = binary.AppendUvarint(values, uint64(len(required)))
		var combined []keySum
		for _, v := range required {
			values = AppendValue(values, v)
			for _, sum := range sums {
				combined = append(combined, sum.withValue(v))
			}
		}
		sums = combined
	}
	keys := []uint64{linkedEntry}
	for _, sum := range sums {
		keys = append(keys, sum.key())
	}
	slices.Sort(keys)
	return &Route{
		Axis: string(axis), Values: string(values), Keys: slices.Compact(keys),
		at: at, terms: selection{match: s.match, where: terms, limit: noLimit}, typed: typed,
	}
}

// routable returns the equalities of c that compare a stored leaf, sorted by field.
func (c condition) routable() (terms condition) {
	combinations := 1
	for _, t := range c {
		if view := t.operand.view; view != nil && (view.convert != nil || view.order != nil) {
			continue
		}
		i := slices.IndexFunc(t.tests, func(t test) bool {
			values := t.required()
			return len(values) > 0 && len(values) <= maxRouteKeys/combinations &&
				!slices.ContainsFunc(values, func(v Value) bool { return v.Kind() >= Link })
		})
		if i >= 0 {
			t.tests = t.tests[i : i+1]
			terms, combinations = append(terms, t), combinations*len(t.tests[0].required())
		}
	}
	slices.SortStableFunc(terms, func(a, b conjunct) int { return strings.Compare(a.word, b.word) })
	return terms
}

// required returns the values of which the operand must equal one, or nil if t is no such test.
func (t test) required() []Value {
	if t.operator == "=" {
		return []Value{t.value}
	}
	return t.sorted
}

// keySum is the FNV-1a hash of the values of some fields. A collision only puts an entry on a route that does not need it.
type keySum uint64

const emptyKeySum keySum = 14695981039346656037

func (s keySum) withByte(b byte) keySum { return (s ^ keySum(b)) * 1099511628211 }

func (s keySum) withValue(v Value) keySum {
	var buf [64]byte
	for _, b := range v.AppendEquivalenceKey(buf[:0]) {
		s = s.withByte(b)
	}
	return s
}

func (s keySum) key() uint64 { return max(uint64(s), linkedEntry+1) }

// keyOf returns the key of an entry, which may be nil. e comes from newKeyEvaluation.
func (r *Route) keyOf(e *evaluation, entry *record) uint64 {
	if entry == nil {
		return noEntry
	}
	sum := emptyKeySum
	*e.followed = (*e.followed)[:0]
	for i := range r.terms.where {
		if f := r.terms.where[i].operand.find(e, entry); f.exists {
			sum = sum.withValue(f.value)
		} else {
			sum = sum.withByte(tagMissing)
		}
	}
	if len(*e.followed) > 0 && !r.typed {
		return linkedEntry
	}
	return sum.key()
}

func newKeyEvaluation() *evaluation { return &evaluation{root: noItems.root, followed: new([]Path)} }

// has reports whether the entries with the given key are on r.
func (r *Route) has(key uint64) bool {
	_, found := slices.BinarySearch(r.Keys, key)
	return found
}

// parent returns the collection's item if it has entries, and otherwise nil. A typed map rejects an array.
func (r *Route) parent(item *record) *record {
	if item == nil || item.isLeaf() || r.typed && r.terms.match == nil && item.kind() == Array {
		return nil
	}
	return item
}

// appendPath appends the absolute path of an entry, given what selection.items or selection.pairs has yielded.
func (r *Route) appendPath(dst, relative Path, key string) Path {
	if dst = append(dst, r.at...); relative == nil {
		return append(dst, key)
	}
	return append(dst, relative...)
}

// Changes calls yield for each entry that differs between two trees, whether or not it is on r. The path is valid only
// during the call. from and to are the entry's old and new key: a hash of its values on the axis of r, or 0 if it is missing.
//
// replaced reports that the collection's item has changed, and is missing or is no collection in one of the trees.
// Such a change concerns all routes.
func (r *Route) Changes(old, new *Tree, yield func(entry Path, from, to uint64)) (replaced bool) {
	a, b := old.root.descend(r.at), new.root.descend(r.at)
	if sameRecord(a, b) {
		return false
	}
	a, b = r.parent(a), r.parent(b)
	e, path := newKeyEvaluation(), Path(nil)
	r.terms.pairs(a, b, func(relative Path, x, y *record) bool {
		path = r.appendPath(path[:0], relative, keyOf(x, y))
		yield(path, r.keyOf(e, x), r.keyOf(e, y))
		return true
	})
	return a == nil || b == nil
}

// IndexQuery returns the query of an [Index] that serves all routes with the axis of r.
func (r *Route) IndexQuery() Query {
	var order []ordering
	for _, t := range r.terms.where {
		order = append(order, ordering{by: operand{key: t.operand.key, path: t.operand.path}})
	}
	which := &selection{match: r.terms.match, limit: noLimit}
	which.setOrder(order)
	return Query{at: r.at, shape: &shape{form: formKeys, selection: which}}
}

// Indexed reports whether one of the indexes finds the entries on r in t much faster than a scan.
func (r *Route) Indexed(t *Tree, indexes []Index) bool {
	return r.narrowest(t.root.descend(r.at), indexes).items != nil
}

// narrowest returns the shortest scan of an index of parent that includes the entries on r, or the zero scan.
func (r *Route) narrowest(parent *record, indexes []Index) (best scan) {
	for _, x := range indexes {
		if x.record == nil || !sameRecord(x.record, parent) || !x.mayServe(&r.terms) {
			continue
		}
		if found := x.scan(nil, &r.terms); found.size <= x.state.list.length()/indexGain && (best.items == nil || found.size < best.size) {
			best = found
		}
	}
	return best
}
