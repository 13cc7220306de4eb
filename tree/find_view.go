package tree

import (
	"fmt"
	"reflect"
	"slices"
)

// The queries in this file evaluate the selection of Find itself, whose operands see fields as Go values. The query
// language cannot say that, so their JSON and text have a clause that the parsers refuse.

// selectTyped is that clause.
const selectTyped = "typed"

var errOnlyInProcess = fmt.Errorf("a query from SearchQuery or CountQuery works only in the process that has made it, as in a watch or a feed; "+
	"use Map.Query in a condition or a request, and Map.FindIn in a transaction: %w", ErrInvalid)

// SearchQueryFor returns the query for the page that Internals.FindInGroup would return, as a list of rows. A row is an object with
// the entry's "key", its "value" without the fields that T ignores and, if there is a limit, the "cursor" of what follows it.
// SearchQueryFor fails if Find could reject the search for some children, or needs a comparison method of a type other than an identifier.
func (internals) SearchQueryFor[T any](g Group, search Search) (Query, error) {
	return searchQueryFor(reflect.TypeFor[T](), g, search)
}

func searchQueryFor(typ reflect.Type, g Group, search Search) (Query, error) {
	of := planOf(typ)
	s, err := search.sharedSelection(of, g)
	if err != nil {
		return Query{}, err
	}
	if s.limit != noLimit {
		s.limit = search.Limit // the child with which Find detects the end is not the caller's to see
	}
	s.rows = &g
	return Query{at: g.at, shape: setWidth(&shape{form: formEach, each: of.typedShape(), selection: s})}, nil
}

// CountQueryFor returns the query for the number of entries that Internals.FindInGroup would select with where. It fails as
// Internals.SearchQueryFor does.
func (internals) CountQueryFor[T any](g Group, where Condition) (Query, error) {
	return countQueryFor(reflect.TypeFor[T](), g, where)
}

func countQueryFor(typ reflect.Type, g Group, where Condition) (Query, error) {
	s, err := Search{Where: where}.sharedSelection(planOf(typ), g)
	if err != nil {
		return Query{}, err
	}
	return Query{at: g.at, shape: setWidth(&shape{form: formCount, selection: s})}, nil
}

// sharedSelection is like selection, but its result is safe for concurrent use and cannot fail later, as a query requires.
func (search Search) sharedSelection(of *typePlan, g Group) (*selection, error) {
	err := g.at.Validate()
	if err != nil {
		return nil, err
	}
	s, err := search.selection(of, g)
	if err != nil {
		return nil, err
	}
	for _, o := range s.operands() {
		switch view := o.view; {
		case view.order != nil && view.order.shared() == nil:
			return nil, fmt.Errorf("a query cannot compare the field %q by a method of %v; use Find, or store the value also as a number, "+
				"a plain string or a time, and use that field: %w", o, view.order.plan.typ, ErrInvalid)
		case view.unlessStored != nil:
			return nil, fmt.Errorf("only Find can check this field against the stored entries: %w", view.unlessStored)
		case view.order != nil:
			view.order = view.order.shared()
		case view.convert != nil:
			view.convert = withoutPanic(view.convert)
		}
	}
	s.typed = of
	return s, nil
}

// withoutPanic returns a conversion that keeps a value for which convert panics, as it keeps one that does not decode.
// It can call an unmarshal method of the service on a goroutine that serves all watches.
func withoutPanic(convert func(Value) Value) func(Value) Value {
	return func(v Value) Value {
		succeeds(func() error {
			v = convert(v)
			return nil
		})
		return v
	}
}

// isTyped reports whether s, which may be nil, comes from sharedSelection.
func (s *selection) isTyped() bool { return s != nil && s.typed != nil }

// onlyInProcess reports whether the JSON of q does not describe it.
func (q Query) onlyInProcess() bool { return q.shape != nil && q.shape.selection.isTyped() }

// CheckPortable returns an error that wraps [ErrInvalid] if q comes from Internals.SearchQueryFor or Internals.CountQueryFor, so that
// it cannot be logged or sent.
func (internals) CheckPortable(q Query) error {
	if q.onlyInProcess() {
		return errOnlyInProcess
	}
	return nil
}

// appendViews appends what tells two typed selections with the same type and JSON apart.
func (s *selection) appendViews(dst []byte) []byte {
	dst = fmt.Appendf(dst, " %t/%t", s.backwards, s.hasRows())
	if s.hasRows() { // Query.At can move a query away from its group
		dst = fmt.Appendf(dst, " %q", s.rows.text)
	}
	for _, o := range s.operands() {
		dst = fmt.Appendf(dst, " %q=%s/%t", o, o.view.zero, o.view.convert != nil)
	}
	return dst
}

// hasRows reports whether the result of s, which may be nil, wraps each child in a row.
func (s *selection) hasRows() bool { return s != nil && s.rows != nil }

func (s *selection) hasCursors() bool { return s.hasRows() && s.limit != noLimit }

// rowMembers is the greatest number of members of a row.
const rowMembers = 3

// row returns the element of the result for a selected child whose inner shape has the result v. That is v itself
// unless s has rows. e is nil for an incremental result.
func (s *selection) row(e *evaluation, child *record, v Value) Value {
	if !s.hasRows() {
		return v
	}
	members := make([]member, 0, rowMembers)
	if s.hasCursors() {
		members = append(members, member{"cursor", StringValue(s.cursorAfter(e, s.rows.at, child))})
	}
	return objectOf(append(members, member{"key", StringValue(s.rows.prefix + child.key)}, member{"value", v}))
}

// rowMemory estimates what row adds to the value of an entry.
func (s *selection) rowMemory(c candidate) int64 {
	if !s.hasRows() {
		return 0
	}
	size := allocated(rowMembers, memberMemory) + allocated(len(s.rows.prefix)+len(c.record.key), 1)
	if s.hasCursors() {
		const header = 32 // the checksum, the punctuation and a number
		size += allocated((header+len(c.record.key)+arrayOf(c.by).weight())*4/3, 1)
	}
	return size
}

// sameRow reports whether two entries with equal values have equal rows.
func (s *selection) sameRow(a, b candidate) bool {
	return !s.hasRows() || a.record.key == b.record.key && (!s.hasCursors() || slices.EqualFunc(a.by, b.by, Value.Equal))
}

// checkCursors fails if the map s has cursors that would disclose a sort field which its inner shape omits. A cursor
// that the caller has passed counts too, because a forged one can find the field's value by bisection.
func (s *shape) checkCursors() error {
	which := s.selection
	if !which.hasRows() || !which.ordered() || which.limit == noLimit && which.after == nil {
		return nil
	}
	by := which.order[0].by
	if s.each.returnsLeaf(by.path) {
		return nil
	}
	return queryError(fmt.Sprintf("the cursors of the page contain the sort field %q, which the shape omits; select that field too, or order by another", by))
}

// returnsLeaf reports whether the result of s includes a leaf at p, which must be a field of any type in s.
func (s *shape) returnsLeaf(p Path) bool {
	switch {
	case s == nil || len(p) == 0:
		return true
	case s.form == formTyped && !s.onlyLeaves:
		return true
	case s.form == formTyped || s.form == formLeaves:
		return len(p) == 1
	}
	return slices.ContainsFunc(s.fields, func(f field) bool { return f.key == p[0] && f.shape.returnsLeaf(p[1:]) })
}
