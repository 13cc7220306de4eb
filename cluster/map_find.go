package cluster

import (
	"cmp"

	"example.com/gstate/tree"
)

// Search describes one page of entries for [Map.Find] and [Group.Find]. The zero Search selects all entries in key order.
type Search struct {
	// Where is the filter. Fields have their JSON names, as in tree.Field("owner.name").
	Where tree.Condition
	// OrderBy is the field to sort by. Both "" and "$key" mean key order, as in [Map.All].
	OrderBy string
	// Descending reverses the order. Entries with equal sort fields stay in ascending key order.
	Descending bool
	// Limit is the greatest number of entries in the page, or 0 for no limit.
	Limit int
	// After is [Page.Next] of the previous page, or "" for the first page.
	After string
}

// Page is the result of [Map.Find] and [Group.Find].
type Page[T any] struct {
	// Entries lists the matches, in order.
	Entries []Entry[T]
	// Next is the cursor for [Search.After], or "" if no further entry matches. It is safe in a URL, works on
	// any node and does not expire. It contains the last entry's key and sort field, and Revision, unencrypted.
	Next string
	// Revision is the lowest revision that was searched for this page and the earlier pages of its list. To follow the
	// changes after a list, pass that of the last page to [Map.Watch] or [Map.WatchWhere] with [Since]. A search in a
	// transaction counts as [Tx.Revision].
	//
	// The earlier pages count only if Search.After has their revision. It lacks that if it is the cursor of a row of
	// [Map.SearchQuery], or if a node has made it below feature level 10.
	Revision uint64
}

// Find returns a page of the matching entries in this node's local state, which can be stale. It does not
// contact other members. Following [Page.Next] yields each match exactly once, unless that entry is
// written meanwhile. A field that is not stored counts as its zero value; [tree.Find] has the exact rules.
// A transaction does not validate Find; use [Map.FindIn] there.
//
// Fields have their JSON names, so a field of an embedded struct has no prefix. These kinds of field need care:
//
//   - A nil pointer is not 0 or "". Match it with Equals(nil). A field below a nil pointer has its zero value.
//   - Equals compares a whole slice, and "events.0" is its first element. No condition means "contains": store a set
//     as a map[string]bool, and test Field("events.push").Equals(true).
//   - Compare a time.Time with a time.Time. Unlike in a query, a date such as "2026-03-01" gives [ErrInvalid].
//     A string field in RFC 3339 form compares as an instant.
//   - A field inside an interface or a [tree.Value] counts as null if it is not stored.
//   - A non-numeric type with a marshal method, such as a decimal, needs a method Compare, Cmp, Less or LessThan for
//     an order or an inequality. Without one, Equals compares the stored form. An array of bytes, such as a UUID, needs no such method.
//   - Search a struct that has a JSON method by the names that it stores. A time or a number that the method stores as a
//     text has an order only if the texts sort as the values do, as ISO dates do.
//
// In key order, Find visits entries until the page is full. For another order it visits all entries,
// unless an index serves the search; see [Map.AddIndex].
//
// The error matches [ErrInvalid] for a field that T lacks, a value that the field cannot hold, or a cursor that
// is damaged or belongs to another map or order, and [ErrNotReady] as for [Node.ReadLocal]. If a match cannot
// be decoded as a T, the error matches [ErrWrongKind] and names the first such entry. The page then still has
// the other entries and its cursor.
func (m Map[T]) Find(search Search) (Page[T], error) {
	t, indexes, err := m.entries.node.readIndexed(m.entries.path)
	if err != nil {
		return Page[T]{}, err
	}
	return findInMap[T](m.entries, t, t.Revision(), search, indexes)
}

// readIndexed is like readLocalFor, but returns the indexes for path too, and prefers the tree that they describe.
func (n *Node) readIndexed(path tree.Path) (*tree.Tree, []tree.Index, error) {
	local, err := n.readLocalFor(path)
	if err != nil {
		return nil, nil, err
	}
	indexed, indexes := n.watches.IndexedAt(path)
	return cmp.Or(indexed, local), indexes, nil
}

// FindFrom is like [Map.Find], but reads from t. Pass a tree from [Node.Read] for a linearizable search, or
// from [Node.TreeAt] to search the past. The first search of t with an index then also takes time in proportion to the
// entries that have changed since t; see [Node.AddIndex].
func (m Map[T]) FindFrom(t *tree.Tree, search Search) (Page[T], error) {
	return findInMap[T](m.entries, t, t.Revision(), search, indexesAt(m.entries.node, m.entries.path))
}

// indexesAt returns the indexes for the item at path. node may be nil: like AllFrom, FindFrom needs no node.
func indexesAt(node *Node, path tree.Path) (indexes []tree.Index) {
	if node != nil {
		_, indexes = node.watches.IndexedAt(path)
	}
	return indexes
}

// findInMap searches t, which has the committed writes up to revision.
func findInMap[T any](m mapHandle, t *tree.Tree, revision uint64, search Search, indexes []tree.Index) (Page[T], error) {
	if _, err := m.item(t); err != nil {
		return Page[T]{}, err
	}
	items, next, err := tree.Find[T](t, m.path, search.inTree(), indexes...)
	if err != nil {
		return Page[T]{}, m.failed("find", t.Revision(), err)
	}
	next, lowest := search.continued(m.node, revision, next)
	return newPage(lowest, items, next, func(item tree.Item) (Entry[T], error) { return mapEntry[T](m, t, item.Key(), item) })
}

// newPage decodes the items that a search has found. The error is that of the first item that cannot be decoded.
func newPage[T any](revision uint64, items []tree.Item, next string, decode func(tree.Item) (Entry[T], error)) (page Page[T], err error) {
	page = Page[T]{Entries: make([]Entry[T], 0, len(items)), Next: next, Revision: revision}
	for _, item := range items {
		if entry, failure := decode(item); failure == nil {
			page.Entries = append(page.Entries, entry)
		} else if err == nil {
			err = failure
		}
	}
	return page, err
}

// AddIndex indexes the entries by one or more fields, for searches, watches, feeds and queries over HTTP. List the fields that a
// search tests with Equals or In, and then its sort field, if it has one. The cost of a page then hardly
// depends on the size of the map:
//
//	hooks.AddIndex("tenant", "created")
//
// An index is sorted by stored form, so it cannot sort by a number, duration or []byte that is stored as a string.
// For a type with a comparison method, Find uses it while the stored values are in the type's order too, as ULIDs always
// are. The first search checks the whole index, and later searches check what has changed. Amounts and IP addresses rarely
// sort like their text, so an order or an inequality on them visits every entry that the other conditions leave. For a
// fast search, store an integer number of cents, or an address as hexadecimal text of fixed width.
//
// An index serves a field only while no entry stores it under a key in another case, so call [Map.Migrate] after you
// change a tag.
//
// The index is local and not persisted: add it at each start. AddIndex blocks, costs and fails as
// [Node.AddIndex] does. The error also matches [ErrInvalid] if T lacks a field.
func (m Map[T]) AddIndex(fields ...string) (remove func(), err error) {
	query, err := tree.IndexQueryFor[T](m.entries.path, fields...)
	if err != nil {
		return nil, m.entries.failed("add index", 0, err)
	}
	return m.entries.node.addIndex(query), nil
}

// addIndex maintains the result of an index query until remove is called.
func (n *Node) addIndex(query tree.Query) (remove func()) {
	remove = n.watches.AddIndex(query)
	if used, limit := n.account.Pinned(); used > limit/3*2 {
		n.log.Warn("indexes and views leave little memory for watches and queries; raise the memory budget or remove an index",
			"path", query.Path().String(), "used_bytes", used, "limit", limit)
	}
	return remove
}
