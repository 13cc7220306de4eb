package tree

import (
	"slices"
	"sort"
	"strings"
)

// indexRange is the positions [from, to) of an index. Its entries are equal in the fields before
// column, and therefore sorted by the field at column.
type indexRange struct {
	list     entryList
	column   int
	from, to int
}

// part returns the positions [from, to) of x.
func (x indexRange) part(from, to int) indexRange {
	x.from, x.to = from, max(from, to)
	return x
}

// search returns the first position whose entry satisfies is, which must be monotonic, or x.to.
func (x indexRange) search(is func(*listEntry) bool) int {
	switch {
	case x.from == x.to || is(x.list.at(x.from)):
		return x.from
	case x.to-x.from == x.list.length():
		return x.list.search(is)
	}
	return x.from + sort.Search(x.to-x.from, func(i int) bool { return is(x.list.at(x.from + i)) })
}

// narrow returns disjoint, non-empty parts of x that contain every child satisfying where, which tests only the
// field at x.column. If where has an equality, each part has a single value.
//
// The children that lack the field, and those in which it is null, have parts of their own, because a
// typed search sorts them among the zero values.
func (x indexRange) narrow(where condition) (parts []indexRange) {
	null, rest := x.first(ofKind(Value{})), x.first(afterKind(Value{}))
	for _, part := range [...]indexRange{x.part(x.from, null), x.part(null, rest)} {
		if part.from < part.to && where.holds(nil, x.list.at(part.from).record) {
			parts = append(parts, part)
		}
	}
	from, to := rest, x.to
	for _, t := range where {
		for _, test := range t.tests {
			low, high := x.testBounds(test)
			if own := t.operand.ownOrder(); own != nil {
				low, high = own.testBounds(x, test)
			}
			from, to = max(from, low), min(to, high)
		}
	}
	add := func(low, high int) {
		if part := x.part(max(from, low), min(to, high)); part.from < part.to {
			parts = append(parts, part)
		}
	}
	values, own, equality := where.equality()
	if !equality {
		add(from, to)
	}
	for _, v := range values {
		if own != nil {
			add(own.span(x, v))
			continue
		}
		add(x.first(atLeast(v)), x.first(greaterThan(v)))
		if other, ok := otherForm(v); ok {
			add(x.first(atLeast(other)), x.first(greaterThan(other)))
		}
	}
	slices.SortFunc(parts, func(a, b indexRange) int { return a.from - b.from })
	return slices.Compact(parts)
}

// equality returns the values of the first "=" or "in" of c, the order that compares them if their type
// has its own, and whether there is such a test.
func (c condition) equality() (values []Value, own *typeOrder, found bool) {
	for _, t := range c {
		for _, test := range t.tests {
			switch test.operator {
			case "=":
				return []Value{test.value}, t.operand.ownOrder(), true
			case "in":
				return test.sorted, t.operand.ownOrder(), true
			}
		}
	}
	return nil, nil, false
}

// hasStrings reports whether the field is a string in any child.
func (x indexRange) hasStrings() bool {
	return x.first(ofKind(StringValue(""))) < x.first(afterKind(StringValue("")))
}

// lastGroup returns the first position whose field equals that of the last child. x must not be empty.
func (x indexRange) lastGroup() int {
	last := x.list.at(x.to - 1)
	same := func(one *listEntry) bool {
		return new(ordering).compare(&one.candidate, x.column, &last.candidate, x.column, chronological) == 0
	}
	// Most groups are short, so the search widens from the end.
	width := 1
	for width < x.to-x.from && same(x.list.at(x.to-1-width)) {
		width *= 2
	}
	return x.part(max(x.from, x.to-width), x.to-1).search(same)
}

// testBounds returns a range [from, to) that contains every child satisfying t. It leaves equalities to narrow.
func (x indexRange) testBounds(t test) (from, to int) {
	switch t.operator {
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
	case "exists":
		firstPresent := x.first(func(Value) bool { return true })
		if t.value.Bool() {
			return firstPresent, x.to
		}
		return x.from, firstPresent
	}
	return x.from, x.to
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
func (x indexRange) acrossKinds(t test, from, to int) (int, int) {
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
func (x indexRange) widen(from, to int, start, end func(Value) bool) (int, int) {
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
func (x indexRange) first(is func(Value) bool) int {
	return x.search(func(one *listEntry) bool { return one.has[x.column] && is(one.by[x.column]) })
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
