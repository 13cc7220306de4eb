package cluster

import "example.com/gstate/tree"

// Query returns a query for the entries that [Map.Find] would select with the condition. Its result is an object of
// the entries by key. Use it where a [tree.Query] is needed, as in a feed of package web:
//
//	query, err := rooms.Query(tree.FieldAt("members", user).Equals(true))
//
// The entries omit the stored fields that [Map.Get] would ignore, at any depth. Maps keep their keys, and a value of
// type any stays whole. A struct with a JSON method has the keys that it declares, and those that it writes after it has read
// the entry; declare a former name that the method only reads. A link in an entry is returned as it is, although
// the condition follows links as in Find. [tree.Query.Select] narrows the query further, and keeps its filter and omissions.
// It can name a key that a method adds only if the method writes a string, number or boolean there for ordinary values, or an array of those.
// Conditions and the HTTP API get the query as JSON; see [tree.Query.MarshalJSON].
//
// Fields and values are checked against T, and a missing field has its zero value. The error matches [ErrInvalid] if
// the condition does not fit T, or needs a comparison that only Go can make, as of durations and types with
// a Compare method. Query reads no data and does not block.
func (m Map[T]) Query(where tree.Condition) (tree.Query, error) {
	return m.entries.checkQuery(tree.Internals.QueryFor[T](tree.Internals.ChildrenOf(m.entries.path), where))
}

// Query is like [Map.Query] for the entries of the group. The keys of its result omit the part of the pattern before
// the first *: the entry tenants.acme.apps.web of tenants.*.apps has the key acme.apps.web. If there is such a part,
// a condition on "$key" fails with [ErrInvalid].
func (g Group[T]) Query(where tree.Condition) (tree.Query, error) {
	return g.handle.checkQuery(tree.Internals.QueryFor[T](g.handle.entries, where))
}

// SearchQuery returns a query for the page that [Map.Find] would return, for a watch or a feed of package web.
// Its result is a list of rows in the order of the search:
//
//	[{"cursor": "AbC...", "key": "t17", "value": {"title": "Disk full"}}, ...]
//
// The key is [Entry].Key, and the value omits what [Map.Query] omits. It is the stored value, so a missing field stays
// missing, and an entry that Find cannot decode is included. Rows have a cursor only if the search has a limit. Pass
// that of the last row as [Search].After to get the next page. A page with fewer rows than the limit is the last.
// To know whether a full page has a successor, ask for one row more than you show.
// A cursor contains the row's key and sort field, but no revision. Find accepts it too, and SearchQuery accepts [Page].Next.
//
// [tree.Query.Select] can narrow the values and lower the limit. It fails if the rows of a page would then lack the sort field.
// The query works only in this process: a condition, [Tx.Query] and the HTTP API refuse it with [ErrInvalid].
//
// The error matches [ErrInvalid] if Find would reject the search or its cursor, if a field is compared by a method such as
// Compare, or if only the stored entries could show that a MarshalJSON method writes a field. Times and durations
// are supported. So is an ID such as a UUID or a ULID: a type that consists of unsigned integers, and that its method, if
// it has one, compares in order. To search by a decimal, store it also as a number. SearchQuery reads no data and does not block.
func (m Map[T]) SearchQuery(search Search) (tree.Query, error) {
	return m.entries.checkQuery(tree.Internals.SearchQueryFor[T](tree.Internals.ChildrenOf(m.entries.path), search.inTree()))
}

// CountQuery returns a query for the number of entries that [Map.Find] would select with the condition.
// It works and fails as [Map.SearchQuery] does.
func (m Map[T]) CountQuery(where tree.Condition) (tree.Query, error) {
	return m.entries.checkQuery(tree.Internals.CountQueryFor[T](tree.Internals.ChildrenOf(m.entries.path), where))
}

// SearchQuery is like [Map.SearchQuery] for the entries of the group. The key of a row is the entry's whole path, as in [Group.Find].
func (g Group[T]) SearchQuery(search Search) (tree.Query, error) {
	return g.handle.checkQuery(tree.Internals.SearchQueryFor[T](g.handle.entries, search.inTree()))
}

// CountQuery is like [Map.CountQuery] for the entries of the group.
func (g Group[T]) CountQuery(where tree.Condition) (tree.Query, error) {
	return g.handle.checkQuery(tree.Internals.CountQueryFor[T](g.handle.entries, where))
}

// checkQuery returns query, or err as an *Error.
//
//go:noinline
func (m mapHandle) checkQuery(query tree.Query, err error) (tree.Query, error) {
	if err != nil {
		return tree.Query{}, m.failed("query", 0, err)
	}
	return query, nil
}

// checkQuery returns query, or err as an *Error.
//
//go:noinline
func (g groupHandle) checkQuery(query tree.Query, err error) (tree.Query, error) {
	if err != nil {
		return tree.Query{}, g.failed("query", 0, err)
	}
	return query, nil
}
