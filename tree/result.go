package tree

import (
	"math"
	"slices"
)

// Result is the result of a query for one tree, in a form that can be updated
// incrementally: [Result.Next] takes time proportional to the changes between two
// trees, not to the size of the result. A Result is immutable and safe for
// concurrent use.
//
//	r := query.Result(old)
//	next := r.Next(old, new)
//	for _, delta := range next.Deltas(r) { ... }
//
// A query is not incremental if it follows links, uses "#", or nests one ** pattern
// inside another. Nor is a query that has more than 256 conditions and fields for
// each child, while that number times the number of children exceeds 16,777,216; a
// sort field counts 8 times. Such a query is re-evaluated in full and is limited by
// [MaxAfreshWork].
//
// A link counts only if the query reaches it: as a child of a map, in a field that the
// filter tests, or through the sort fields or the shape of a child that passes the filter,
// even outside the page. A link inside a whole value is not followed.
type Result struct {
	query Query
	root  *part
	// full is set instead of root if the query is not incremental (see Result). Such a result is
	// evaluated eagerly and in full for each tree.
	full *fullResult
	// checked is the revision of the last tree in which all children were checked for links.
	checked uint64
}

// MaxAfreshWork is the work limit, in the units of [Query.EvalWithin], for a
// [Result] that must be re-evaluated from scratch after each change. Such a query
// can visit far more items than the tree contains. See [Result.Err].
const MaxAfreshWork = 1 << 20

// fullResult is a result that is not incremental and is re-evaluated from scratch.
type fullResult struct {
	value  Value
	exists bool
	// followed lists the targets of the followed links, sorted and without duplicates.
	followed []Path
	// listed has the keys of the items in each list of value that is not inside another map, in the order of value.
	listed [][]string
	err    error
	memory int64 // see Internals.MemoryOfResult
}

// newFullResult evaluates q in full, within work. An index can also add work, so it tries again without them if necessary.
func newFullResult(q Query, root *record, work int) *fullResult {
	indexes := q.boundIndexes(root)
	r := evaluateFully(q, root, work, indexes)
	if r.err != nil && indexes != nil {
		return evaluateFully(q, root, work, nil)
	}
	return r
}

func evaluateFully(q Query, root *record, work int, indexes []Index) *fullResult {
	var r fullResult
	e := evaluation{root: root, meter: limit(work), followed: &r.followed, listed: &r.listed, indexes: indexes}
	e.local = true
	r.value, r.exists, r.err = e.limitedQuery(q)
	r.followed = slices.Clone(distinctPaths(r.followed))
	r.memory = r.value.containerMemory() + e.pathBytes + int64(len(r.followed))*followedMemory
	if r.err != nil {
		r.listed = nil
	}
	for _, keys := range r.listed {
		r.memory += allocated(len(keys), keyMemory)
	}
	return &r
}

// Result evaluates q against t and returns a result that can be updated
// incrementally. Conditions, sorting and patterns are evaluated immediately, and
// the value is built on the first call to [Result.Value]. A query that is not
// incremental is evaluated in full; check [Result.Err].
func (q Query) Result(t *Tree) *Result {
	at := t.root.descend(q.at)
	if !q.shape.incremental(at) {
		return &Result{query: q, full: newFullResult(q, t.root, MaxAfreshWork)}
	}
	return &Result{query: q, root: newPart(q.shape, at), checked: t.Revision()}
}

// UnlimitedResult is like [Query.Result], but always evaluates q in full, and is not limited by [MaxAfreshWork].
func (internals) UnlimitedResult(q Query, t *Tree) *Result {
	return &Result{query: q, full: newFullResult(q, t.root, math.MaxInt)}
}

// Next returns the result of the same query for the tree new. The receiver must be
// the result for old. Next visits only the differences that the query can see, and
// returns r itself if there are none. Otherwise the value may still be the same;
// use [Result.Equal] to check. A query that is not incremental is re-evaluated in
// full if anything it depends on has changed.
func (r *Result) Next(old, new *Tree) *Result {
	s, a, b := r.query.shape, old.root.descend(r.query.at), new.root.descend(r.query.at)
	switch {
	case old.root == new.root || r.full != nil && r.untouched(old, new):
		return r
	case r.Follows():
		// A followed link proves that the result is still not incremental, which could otherwise take a scan to find out.
		next := &Result{query: r.query, full: newFullResult(r.query, new.root, MaxAfreshWork)}
		if next.Follows() || !s.incremental(b) {
			return next
		}
		return r.query.Result(new)
	case r.full != nil || s.tooWide(b) || s.changesLinked(a, b) || r.root.sourcesLinked(s, a, b):
		return r.query.Result(new)
	case old.Revision() < r.checked && s.linked(b):
		// r stands in for the equal result of an earlier tree, whose links it has not seen.
		return r.query.Result(new)
	}
	if root := r.root.next(s, a, b); root != r.root {
		return &Result{query: r.query, root: root, checked: r.checked}
	}
	return r
}

// untouched reports whether every path that r reads has the same record in both trees.
func (r *Result) untouched(old, new *Tree) bool {
	for _, p := range r.readPaths() {
		if !sameRecord(old.root.descend(p.path), new.root.descend(p.path)) {
			return false
		}
	}
	return true
}

// Exists reports whether the query has a value, as the second result of
// [Result.Value] does, without building the value.
func (r *Result) Exists() bool { return r.root != nil || r.full != nil && r.full.exists }

// Err returns an error that wraps [ErrTooLarge] if the query is not incremental
// (see [Result]) and exceeded [MaxAfreshWork], and nil otherwise. After an error
// the result has no value, but the result for a later tree may have one again.
func (r *Result) Err() error {
	if r.full == nil {
		return nil
	}
	return r.full.err
}

// Follows reports whether the query followed links, in which case the result
// depends on items that the query does not name.
func (r *Result) Follows() bool { return r.full != nil && len(r.full.followed) > 0 }

// Value returns what [Query.Eval] returns for the result's tree, or false if
// [Result.Err] is not nil. The first call builds the value, reusing the previous
// result's value if that was built. The cost is then that of the changed parts plus
// a shallow copy of the arrays and objects that contain them.
func (r *Result) Value() (Value, bool) {
	switch {
	case r.full != nil:
		return r.full.value, r.full.exists
	case r.root == nil:
		return Value{}, false
	}
	return r.root.valueOf(r.query.shape, cached), true
}

// Item returns the item whose whole value is the result of a [Subtree] query, for
// reading parts of it without building the value. It returns the zero Item if the item
// is missing or the query has a shape. Only the content is current: the item's
// revisions may be those of another tree with the same result.
func (r *Result) Item() Item {
	if r.root == nil || r.query.shape != nil {
		return Item{}
	}
	return Item{rec: r.root.record}
}

// Equal reports whether r and other have equal values, both have no value, or both
// have an error. They must be results of the same query. Parts that they share are
// not compared.
func (r *Result) Equal(other *Result) bool {
	if r == other {
		return true
	}
	if r.full == nil && other.full == nil {
		return sameParts(r.query.shape, r.root, other.root)
	}
	value, exists := r.Value()
	otherValue, otherExists := other.Value()
	return exists == otherExists && value.Equal(otherValue) && (r.Err() == nil) == (other.Err() == nil)
}

// incremental reports whether the result of s for r can be updated incrementally.
func (s *shape) incremental(r *record) bool {
	return !s.anchored() && !s.overlaps(false) && !s.tooWide(r) && !s.linked(r)
}

// anchored reports whether s reads the root of the tree.
func (s *shape) anchored() bool {
	if s == nil {
		return false
	}
	for _, f := range s.fields {
		if f.key == anchorKey || f.shape.anchored() {
			return true
		}
	}
	return s.each.anchored()
}

// overlaps reports whether s nests one ** pattern inside another, which visits
// items repeatedly. within reports whether s is already inside such a
// pattern.
func (s *shape) overlaps(within bool) bool {
	if s == nil {
		return false
	}
	if s.selection != nil && s.selection.match.hasAnyKeys() {
		if within {
			return true
		}
		within = true
	}
	for _, f := range s.fields {
		if f.shape.overlaps(within) {
			return true
		}
	}
	return s.each.overlaps(within)
}
