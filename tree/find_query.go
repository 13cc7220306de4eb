package tree

import (
	"fmt"
	"reflect"
)

// QueryFor returns the query for an object of the children of the item at p that [Find] would select with where.
// It fails if Find would reject the condition for an item without children, or if only T can evaluate it.
//
// It is exported for gstate's own packages.
func QueryFor[T any](p Path, where Condition) (Query, error) {
	s, err := Search{Where: where}.selection(planOf(reflect.TypeFor[T]()), Group{at: p})
	if err != nil {
		return Query{}, err
	}
	if err := s.checkStored(&evaluation{root: New().root}, nil, s.operands()); err != nil {
		return Query{}, err
	}
	stored, exact := s.where.untyped(false)
	if !exact {
		return Query{}, fmt.Errorf("a query cannot compare a field as its Go type does, such as a duration or a decimal; "+
			"filter on another field, or on the stored form with Query.Select: %w", ErrInvalid)
	}
	return Subtree(p).Select(Each(Whole()).Keyed().Where(stored))
}
