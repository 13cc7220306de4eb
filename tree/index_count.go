package tree

import "slices"

// rangeCounter counts the entries of an index that pass a filter on its fields. It halves a range until the filter has
// one result for a whole part, so it tests only the entries near the values that the filter names.
type rangeCounter struct {
	e      *evaluation
	fields []ordering
	where  condition
}

// shortRange is the length up to which a rangeCounter tests each entry.
const shortRange = 8

// counter returns the function for scan.count, or nil if where tests something that the columns of x do not have.
// The ranges are sorted by the column at sortedBy, and constant in those before.
func (x Index) counter(e *evaluation, where condition, ranges []indexRange, sortedBy int) func() int {
	c := rangeCounter{e, x.fields(), where}
	for _, o := range where.appendOperands(nil) {
		column := c.column(o)
		if column < 0 || column > sortedBy || o.ownOrder() != nil || !o.indexed(x.state.list.root, column) {
			return nil
		}
	}
	return func() (n int) {
		for _, r := range ranges {
			n += c.count(r)
		}
		return n
	}
}

// column returns the position of o among the fields, or -1.
func (c rangeCounter) column(o operand) int {
	return slices.IndexFunc(c.fields, func(f ordering) bool { return f.by.is(o) })
}

func (c rangeCounter) count(x indexRange) (n int) {
	size := x.to - x.from
	if size <= shortRange {
		for w := x.window(); w.entry() != nil && c.e.spend(1); w.skip(1) {
			n += boolOrder(c.where.holds(c.e, w.entry().record))
		}
		return n
	}
	if !c.e.spend(1) {
		return 0
	}
	first, middle := x.list.at(x.from), x.from+size/2
	if c.constant(c.where, first, x.list.at(x.to-1)) {
		return size * boolOrder(c.where.holds(c.e, first.record))
	}
	return c.count(x.part(x.from, middle)) + c.count(x.part(middle, x.to))
}

// constant reports whether each test in where has the same result for all entries from first to last.
func (c rangeCounter) constant(where condition, first, last *listEntry) bool {
	for _, t := range where {
		if !c.e.step(1+len(t.tests)) || slices.ContainsFunc(t.of, func(inner condition) bool { return !c.constant(inner, first, last) }) {
			return false
		}
		if t.tests != nil && !t.constantIn(c.column(t.operand), first, last) {
			return false
		}
	}
	return true
}

// constantIn implements rangeCounter.constant for the tests of one column.
func (t conjunct) constantIn(column int, first, last *listEntry) bool {
	for i := range column {
		if new(ordering).compare(&first.candidate, i, &last.candidate, i, chronological) != 0 {
			return false // the column is not sorted in between
		}
	}
	low, high, view := first.by[column], last.by[column], t.operand.view
	switch {
	case first.has[column] != last.has[column] || kindRank(low) != kindRank(high):
		return false
	case low.Kind() == Null: // or missing
		return true
	case kindRank(low) > kindRank(StringValue("")) || low.Kind() == String && view != nil && view.convert != nil:
		return false // the column does not have what the tests compare
	}
	return !slices.ContainsFunc(t.tests, func(one test) bool { return !one.constantBetween(low, high) })
}

// constantBetween reports whether t has the same result for all values from low to high, which are two booleans,
// numbers or strings.
func (t test) constantBetween(low, high Value) bool {
	switch {
	case t.operator == "exists" || t.value.Kind() == Null:
		return true
	case t.operator == "prefix":
		_, _, dated := timestampPrefixRange(t.value.Str())
		return !dated && hasPrefix(operandValue{value: low, exists: true}, t) && hasPrefix(operandValue{value: high, exists: true}, t)
	case compareValues(low, high) == 0:
		return true
	case t.operator == "in":
		return len(t.sorted) <= shortRange && !slices.ContainsFunc(t.sorted, func(v Value) bool { return !onOneSide(low, high, v) })
	}
	return onOneSide(low, high, t.value)
}

// onOneSide reports whether low and high both sort before v or both after it. Values of different kinds can be equal,
// so their order tells nothing.
func onOneSide(low, high, v Value) bool {
	return kindRank(v) == kindRank(low) && (compareValues(high, v) < 0 || compareValues(low, v) > 0)
}
