package cluster

import "example.com/gstate/tree"

// Query returns a query for the entries that [Map.Find] would select with the condition. Its result is an object of
// the entries by key. Use it where a [tree.Query] is needed, as in a feed of package web:
//
//	query, err := rooms.Query(tree.FieldAt("members", user).Equals(true))
//
// The entries omit the stored fields that [Map.Get] would ignore, at any depth. Maps keep their keys, and a value of
// type any or of a type with a marshal or unmarshal method stays whole. A link in an entry is returned as it is, although
// the condition follows links as in Find. [tree.Query.Select] narrows the query further, and keeps its filter and omissions.
// Conditions and the HTTP API get the query as JSON; see [tree.Query.MarshalJSON].
//
// Fields and values are checked against T, and a missing field has its zero value. The error matches [ErrInvalid] if
// the condition does not fit T, or needs a comparison that only Go can make, as of durations and types with
// a Compare method. Query reads no data and does not block.
func (m Map[T]) Query(where tree.Condition) (tree.Query, error) {
	query, err := tree.QueryFor[T](tree.ChildrenOf(m.path), where)
	if err != nil {
		return tree.Query{}, &Error{Operation: "query", Path: m.Path(), Err: err}
	}
	return query, nil
}

// Query is like [Map.Query] for the entries of the group. The keys of its result omit the part of the pattern before
// the first *: the entry tenants.acme.apps.web of tenants.*.apps has the key acme.apps.web. If there is such a part,
// a condition on "$key" fails with [ErrInvalid].
func (g Group[T]) Query(where tree.Condition) (tree.Query, error) {
	query, err := tree.QueryFor[T](g.entries, where)
	if err != nil {
		return tree.Query{}, g.failed("query", 0, err)
	}
	return query, nil
}
