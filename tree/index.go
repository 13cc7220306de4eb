package tree

import (
	"fmt"
	"reflect"
	"slices"
)

// Index is an immutable secondary index: the children of one item in one tree,
// sorted by one or more fields. [Query.EvalIndexed] and [Find] use it to skip children that cannot match
// a condition on those fields, and to avoid sorting. An index never
// changes a query's result.
//
// Build one with [IndexQuery] or [IndexQueryFor], and [IndexOf]. Because it is backed by a [Result],
// updating it for a later tree takes time proportional to the changes.
type Index struct {
	record *record // parent of the indexed children
	query  Query
	state  *mapState
	// only is the one selection that may use the index, or nil if any may; see Internals.ChooseIndexes.
	only *selection
	// within is the path from the group's root to record, if the index of a Group serves one of its maps.
	within Path
	// cache has versions of the index for other trees. It may be nil.
	cache IndexCache
}

// IndexQuery returns the query whose [Result] backs an index of the children of the
// item at p. The field is a path relative to each child, in the syntax of
// [ParsePath], or "" for the child's own value. The error wraps [ErrInvalid] or
// [ErrTooLarge] if p or field is invalid; "$key" cannot be indexed.
func IndexQuery(p Path, field string) (Query, error) { return IndexQueryFor[any](p, field) }

// IndexQueryFor is like [IndexQuery] for an index that is sorted by several fields, the most significant
// first. The error also wraps [ErrInvalid] if T lacks a field. The index itself does not depend on T.
func IndexQueryFor[T any](p Path, fields ...string) (Query, error) {
	return indexQueryFor(reflect.TypeFor[T](), p, fields)
}

func indexQueryFor(typ reflect.Type, p Path, fields []string) (Query, error) {
	if err := p.Validate(); err != nil {
		return Query{}, errAt("index", p, err)
	}
	if len(fields) == 0 {
		return Query{}, errAt("index", p, fmt.Errorf("expected at least one field: %w", ErrInvalid))
	}
	order := make([]ordering, len(fields))
	for i, text := range fields {
		f, err := fieldOf(planOf(typ), text)
		if err != nil {
			return Query{}, errAt("index", p, err)
		}
		if f.stored.key {
			return Query{}, errAt("index", p, fmt.Errorf("$key needs no index, because children are already sorted by key: %w", ErrInvalid))
		}
		order[i].by = operand{path: f.stored.path}
	}
	which := &selection{limit: noLimit}
	which.setOrder(order)
	return Query{at: slices.Clone(p), shape: &shape{form: formKeys, selection: which}}, nil
}

// IndexOf returns the index held by r, which must be the result of an [IndexQuery]
// for t. It takes no time beyond one path lookup. If the indexed item is missing
// or a leaf, or a child is a link or has one on the path of an indexed field, IndexOf
// returns the zero Index, which queries ignore.
func IndexOf(r *Result, t *Tree) Index {
	if r.root == nil || r.root.mapState == nil {
		return Index{}
	}
	return Index{record: t.root.descend(r.query.at), query: r.query, state: r.root.mapState}
}

// EvalIndexed is like [Query.Eval], but uses the given indexes where they help. If several indexes apply,
// it uses those that leave the fewest children to visit. It ignores the zero Index. An index may belong to another
// version of t, as for [Find], but then serves no map inside another map.
func (q Query) EvalIndexed(t *Tree, indexes ...Index) (Value, bool) {
	e := evaluation{root: t.root, indexes: q.usable(t.root, indexes)}
	return e.query(q)
}

// fields returns the fields by which x is sorted.
func (x Index) fields() []ordering { return x.query.shape.selection.sortBy }

// mayServe reports whether s has the pattern of x, and tests or sorts by the first field of x.
func (x Index) mayServe(s *selection) bool {
	match := x.query.shape.selection.match
	if x.within != nil {
		match = nil
	}
	if x.only != nil && x.only != s && x.only != s.partOf || !slices.Equal(s.match, match) {
		return false
	}
	first := x.fields()[0].by
	return s.ordered() && s.order[0].by.is(first) || s.where.mentions(first)
}

// mentions reports whether c tests o, at any depth.
func (c condition) mentions(o operand) bool {
	return slices.ContainsFunc(c, func(t conjunct) bool {
		return t.tests != nil && t.operand.is(o) || slices.ContainsFunc(t.of, func(inner condition) bool { return inner.mentions(o) })
	})
}

// is reports whether the operands name the same item.
func (o operand) is(other operand) bool { return o.key == other.key && o.path.Equal(other.path) }

// about returns the conjuncts of c that test o.
func (c condition) about(o operand) (found condition) {
	for _, t := range c {
		if t.tests != nil && t.operand.is(o) {
			found = append(found, t)
		}
	}
	return found
}
