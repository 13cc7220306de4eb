package tree

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// Index is an immutable secondary index: the children of one item in one tree,
// sorted by a field. [Query.EvalIndexed] uses it to skip children that cannot match
// a condition on the field, and to avoid sorting by the field. An index never
// changes a query's result.
//
// Build one with [IndexQuery] and [IndexOf]. Because it is backed by a [Result],
// updating it for a later tree takes time proportional to the changes.
type Index struct {
	record *record // parent of the indexed children
	by     operand
	list   entryList
}

// IndexQuery returns the query whose [Result] backs an index of the children of the
// item at p. The field is a path relative to each child, in the syntax of
// [ParsePath], or "" for the child's own value. The error wraps [ErrInvalid] or
// [ErrTooLarge] if p or field is invalid; "$key" cannot be indexed.
func IndexQuery(p Path, field string) (Query, error) {
	if err := p.Validate(); err != nil {
		return Query{}, errAt("index", p, err)
	}
	by, err := operandOf(field)
	if err != nil {
		return Query{}, errAt("index", p, err)
	}
	if by.key {
		return Query{}, errAt("index", p, fmt.Errorf("$key needs no index, because children are already sorted by key: %w", ErrInvalid))
	}
	which := &selection{limit: noLimit}
	which.setOrder([]ordering{{by: by}})
	return Query{at: slices.Clone(p), shape: &shape{form: formKeys, selection: which}}, nil
}

// IndexOf returns the index held by r, which must be the result of an [IndexQuery]
// for t. It takes no time beyond one path lookup. If the indexed item is missing,
// is a leaf or has links among its descendants, IndexOf returns the zero Index,
// which queries ignore.
func IndexOf(r *Result, t *Tree) Index {
	if r.root == nil || r.root.mapState == nil {
		return Index{}
	}
	return Index{t.root.descend(r.query.at), r.query.shape.selection.order[0].by, r.root.mapState.list}
}

// EvalIndexed is like [Query.Eval], but uses the given indexes where they help. It
// ignores the zero Index and indexes that do not match t. If several indexes apply,
// it uses the first.
func (q Query) EvalIndexed(t *Tree, indexes ...Index) (Value, bool) {
	e := evaluation{root: t.root, indexes: indexes}
	return e.query(q)
}

// indexed uses an index to find the children of r that may satisfy s. If ordered is true, they are
// already in the order of s. If no index helps, ok is false.
func (e *evaluation) indexed(r *record, s *selection) (found iter.Seq2[Path, *record], ordered, ok bool) {
	if e == nil || s.match != nil {
		return nil, false, false
	}
	for _, x := range e.indexes {
		if !sameRecord(x.record, r) {
			continue
		}
		from, to := x.bounds(s.where)
		ordered = len(s.order) == 1 && s.order[0].by.is(x.by)
		if fewer := to-from <= x.list.length()/indexGain; fewer || ordered && s.limit != noLimit {
			return x.between(e, from, to, ordered && s.order[0].descending), ordered, true
		}
	}
	return nil, false, false
}

// indexGain is the factor by which an index must reduce the candidates to be used,
// because they then have to be sorted by key again.
const indexGain = 4

// is reports whether the operands are equal.
func (o operand) is(other operand) bool { return o.key == other.key && o.path.Equal(other.path) }

// bounds returns a range [from, to) of the list that contains every child satisfying where.
func (x Index) bounds(where condition) (from, to int) {
	to = x.list.length()
	for _, t := range where {
		if t.of != nil || !t.operand.is(x.by) {
			continue
		}
		for _, test := range t.tests {
			low, high := x.testBounds(test)
			from, to = max(from, low), min(to, high)
		}
	}
	return from, max(from, to)
}

// testBounds is like bounds, for one test of the indexed field.
func (x Index) testBounds(t test) (from, to int) {
	switch t.operator {
	case "=":
		return x.boundsOfAny(t.value)
	case "<":
		return x.acrossKinds(t, x.first(ofKind(t.value)), x.first(atLeast(t.value)))
	case "<=":
		return x.acrossKinds(t, x.first(ofKind(t.value)), x.first(greaterThan(t.value)))
	case ">":
		return x.acrossKinds(t, x.first(greaterThan(t.value)), x.first(afterKind(t.value)))
	case ">=":
		return x.acrossKinds(t, x.first(atLeast(t.value)), x.first(afterKind(t.value)))
	case "prefix":
		if low, high, ok := timestampPrefixRange(t.value.Str()); ok {
			return x.first(atLeast(StringValue(low))), x.first(atLeast(StringValue(high)))
		}
		return x.first(atLeast(t.value)), x.first(beyondPrefix(t.value))
	case "in":
		return x.boundsOfAny(t.sorted...)
	case "exists":
		firstPresent := x.first(func(Value) bool { return true })
		if t.value.Bool() {
			return firstPresent, x.list.length()
		}
		return 0, firstPresent
	}
	return 0, x.list.length()
}

// boundsOfAny is like bounds, for a field that must be equivalent to one of the values.
func (x Index) boundsOfAny(values ...Value) (from, to int) {
	for _, v := range values {
		from, to = x.widen(from, to, atLeast(v), greaterThan(v))
		if other, ok := otherForm(v); ok {
			from, to = x.widen(from, to, atLeast(other), greaterThan(other))
		}
	}
	return from, to
}

// otherForm returns the sort position of the fields of another kind that can equal v. It omits
// links, which no index contains.
func otherForm(v Value) (Value, bool) {
	switch v.Kind() {
	case Link:
		return arrayOf(nil), true
	case Float:
		return v.normal(), v.normal().Kind() == String
	}
	u, large := v.largeUnsigned()
	return FloatValue(float64(u)), large
}

// acrossKinds widens the range of an inequality to the fields of other kinds that can satisfy it.
// See operandValue.compareAcrossKinds.
func (x Index) acrossKinds(t test, from, to int) (int, int) {
	large, upwards := FloatValue(1<<63), strings.HasPrefix(t.operator, ">")
	switch kind := t.value.Kind(); {
	case kind == Bytes:
		return x.widen(from, to, ofKind(StringValue("")), afterKind(StringValue("")))
	case kind == Link:
		return x.widen(from, to, ofKind(arrayOf(nil)), afterKind(arrayOf(nil)))
	case !t.value.IsNumber():
	case kind == String && upwards:
		return x.widen(from, to, atLeast(large), afterKind(large))
	case kind == String:
		return x.widen(from, to, ofKind(large), afterKind(large))
	case upwards || compareNumbers(t.value, large) >= 0:
		return x.widen(from, to, atLeast(StringValue(firstLargeUnsigned)), greaterThan(StringValue(lastLargeUnsigned)))
	}
	return from, to
}

// widen returns the smallest range that contains [from, to) and the children from the first that
// satisfies start to just before the first that satisfies end.
func (x Index) widen(from, to int, start, end func(Value) bool) (int, int) {
	switch low, high := x.first(start), x.first(end); {
	case low >= high:
		return from, to
	case from >= to:
		return low, high
	default:
		return min(from, low), max(to, high)
	}
}

// first returns the position of the first child whose field satisfies is, which
// must be monotonic. Children without the field sort first.
func (x Index) first(is func(Value) bool) int {
	return x.list.search(func(one *listEntry) bool { return one.has[0] && is(one.by[0]) })
}

func atLeast(v Value) func(Value) bool {
	return func(field Value) bool { return compareValues(field, v) >= 0 }
}

func greaterThan(v Value) func(Value) bool {
	return func(field Value) bool { return compareValues(field, v) > 0 }
}

func ofKind(v Value) func(Value) bool {
	return func(field Value) bool { return kindRank(field) >= kindRank(v) }
}

func afterKind(v Value) func(Value) bool {
	return func(field Value) bool { return kindRank(field) > kindRank(v) }
}

func beyondPrefix(prefix Value) func(Value) bool {
	return func(field Value) bool {
		return compareValues(field, prefix) > 0 && !(field.Kind() == String && strings.HasPrefix(field.Str(), prefix.Str()))
	}
}

// between iterates over the children at positions [from, to). Children with equal field values are
// in ascending key order even if descending is set.
func (x Index) between(e *evaluation, from, to int, descending bool) iter.Seq2[Path, *record] {
	return func(yield func(Path, *record) bool) {
		for from < to {
			start, end := from, to
			if descending {
				start = max(from, x.firstEqual(to-1))
				to = start
			} else {
				from = to
			}
			at := x.list.cursor(start)
			for range end - start {
				if !e.spend(1) || !yield(nil, at.entry().record) {
					return
				}
				at.skip(1)
			}
		}
	}
}

// firstEqual returns the position of the first child whose field equals that of the given child.
func (x Index) firstEqual(position int) int {
	one := x.list.at(position)
	switch {
	case position == 0 || !sameField(x.list.at(position-1), one): // common case: skip the search
		return position
	case !one.has[0]:
		return 0
	}
	return x.first(atLeast(one.by[0]))
}

// sameField reports whether a and b have equal values in the indexed field.
func sameField(a, b *listEntry) bool {
	return a.has[0] == b.has[0] && compareValues(a.by[0], b.by[0]) == 0
}
