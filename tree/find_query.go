package tree

import (
	"fmt"
	"reflect"
)

// QueryFor returns the query for an object of the entries of g that Internals.FindInGroup would select with where.
// It omits the fields that T ignores. The keys are relative to [Group.Root]. It fails if Find would reject the
// condition for an item without children, or if only T can evaluate it.
func (internals) QueryFor[T any](g Group, where Condition) (Query, error) {
	return queryFor(reflect.TypeFor[T](), g, where)
}

func queryFor(typ reflect.Type, g Group, where Condition) (Query, error) {
	of := planOf(typ)
	s, err := Search{Where: where}.selection(of, g)
	if err != nil {
		return Query{}, err
	}
	if err := s.checkStored(&evaluation{root: New().root}, nil, s.operands()); err != nil {
		return Query{}, err
	}
	stored, exact := s.where.untyped(false)
	if !exact {
		return Query{}, fmt.Errorf("a query cannot compare a field as its Go type does, such as a duration, a decimal or a group's $key; "+
			"filter on another field, or on the stored form with Query.Select: %w", ErrInvalid)
	}
	shape := Each(Whole()).Keyed().Where(stored)
	if g.match != nil {
		shape = shape.Match(g.match.String())
	}
	query, err := Subtree(g.at).Select(shape)
	if err != nil {
		return Query{}, err
	}
	query.shape.each = of.typedShape()
	query.shape.selection.where = query.shape.selection.where.spelledFor(of)
	return query, nil
}
