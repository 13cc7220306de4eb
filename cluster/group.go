package cluster

import (
	"context"
	"iter"

	"example.com/gstate/tree"
)

// Group is a typed handle for one collection across parents, such as the apps of all tenants. It reads, searches and
// watches them as a [Map] does its entries. The key of an entry is the text of its whole path, such as
// tenants.acme.apps.shop, and key order is the order of the paths. Write an entry through [Group.Ref].
// To search one parent, also in a transaction, use a Map.
//
// For a [View] of the entries, use a query with a pattern, such as "tenants[match *.apps.* keyed] $value". Its keys are
// relative, such as acme.apps.shop, so pass the text of a child's whole path to Ref.
//
// A Group holds no data and is safe for concurrent use. Create it with [NewGroup].
type Group[T any] struct {
	handle groupHandle
}

// groupHandle is a Group without its type; see itemHandle.
type groupHandle struct {
	node    *Node
	entries tree.Group
}

// Collection is a [Map] or a [Group], for code that accepts both. Other implementations are not supported.
type Collection[T any] interface {
	// Ref returns a handle for one entry.
	Ref(key string) Ref[T]
	// All yields the entries in key order.
	All() iter.Seq2[Entry[T], error]
	// Find returns a page of the matching entries.
	Find(search Search) (Page[T], error)
	// Watch yields all entries, and then their changes.
	Watch(ctx context.Context, options ...WatchOption) iter.Seq2[MapEvent[T], error]
}

// NewGroup returns a handle for the children of all items that match pattern. The pattern is a path in the syntax of
// [tree.ParsePath], in which each unquoted * matches one key:
//
//	apps, err := cluster.NewGroup[App](node, "tenants.*.apps")
//
// No item needs to exist. A matching item that is a leaf has no entries, and the elements of an array are entries. The
// pattern follows no links. NewGroup does not block. The error matches [ErrInvalid] or [ErrTooLarge] if the pattern is
// empty or malformed, or contains **.
func NewGroup[T any](node *Node, pattern string) (Group[T], error) {
	entries, err := tree.Internals.ParseGroup(pattern)
	if err != nil {
		return Group[T]{}, &Error{Operation: "new group", Err: err}
	}
	return Group[T]{groupHandle{node: node, entries: entries}}, nil
}

// Pattern returns the group's pattern.
func (g Group[T]) Pattern() string { return g.handle.entries.String() }

// Ref returns a handle for the entry with the given key, which need not exist. To make a key from its parts, use
// [tree.Path.String], which quotes them where necessary. If key is not the path of a possible entry, every read and
// write through the handle fails with [ErrInvalid] or [ErrTooLarge], so a key from a client reaches no other item.
func (g Group[T]) Ref(key string) Ref[T] {
	return Ref[T]{g.handle.child(key)}
}

// All returns an iterator over the entries in this node's local state. It behaves and fails as [Map.All] does.
func (g Group[T]) All() iter.Seq2[Entry[T], error] {
	t, err := g.handle.node.readLocalFor(g.handle.entries.Root())
	if err != nil {
		return func(yield func(Entry[T], error) bool) { yield(Entry[T]{}, err) }
	}
	return g.AllFrom(t)
}

// AllFrom is like [Group.All], but reads from t.
func (g Group[T]) AllFrom(t *tree.Tree) iter.Seq2[Entry[T], error] {
	return func(yield func(Entry[T], error) bool) { yieldGroupEntries(g.handle, t, yield) }
}

func yieldGroupEntries[T any](g groupHandle, t *tree.Tree, yield func(Entry[T], error) bool) {
	root, _ := t.Get(g.entries.Root())
	for child := range g.entries.Diff(tree.Item{}, root) {
		_, item := child.Items()
		if !yield(groupEntry[T](g, t, child.Key, item)) {
			return
		}
	}
}

// Find returns a page of the matching entries in this node's local state. It behaves, costs and fails as [Map.Find] does.
// The field "$key" is the entry's whole key, and a test of it does not narrow the search.
func (g Group[T]) Find(search Search) (Page[T], error) {
	t, indexes, err := g.handle.node.readIndexed(g.handle.entries.Root())
	if err != nil {
		return Page[T]{}, err
	}
	return findInGroup[T](g.handle, t, search, indexes)
}

// FindFrom is like [Group.Find], but reads from t, as [Map.FindFrom] does.
func (g Group[T]) FindFrom(t *tree.Tree, search Search) (Page[T], error) {
	return findInGroup[T](g.handle, t, search, indexesAt(g.handle.node, g.handle.entries.Root()))
}

func findInGroup[T any](g groupHandle, t *tree.Tree, search Search, indexes []tree.Index) (Page[T], error) {
	items, next, err := tree.Internals.FindInGroup[T](t, g.entries, search.inTree(), indexes...)
	if err != nil {
		return Page[T]{}, g.failed("find", t.Revision(), err)
	}
	next, lowest := search.continued(g.node, t.Revision(), next)
	return newPage(lowest, items, next, func(item tree.Item) (Entry[T], error) { return groupEntry[T](g, t, g.entries.Key(item), item) })
}

// AddIndex indexes the entries by one or more fields. It blocks, costs and fails as [Map.AddIndex] does.
// While an entry is a link or has one on the path of an indexed field, the index is not used, and each change visits
// all entries. Other links do not affect the index.
//
// A search of one [Map] of the group uses the index too. It is as fast as with the map's own index if it tests all
// indexed fields with Equals or In. For an order or an inequality it has to skip the entries of the other maps, so the
// index then helps only a map that has a large share of the group's entries.
func (g Group[T]) AddIndex(fields ...string) (remove func(), err error) {
	query, err := tree.Internals.GroupIndexQueryFor[T](g.handle.entries, fields...)
	if err != nil {
		return nil, g.handle.failed("add index", 0, err)
	}
	return g.handle.node.addIndex(query), nil
}

// Watch returns an iterator that yields all entries immediately, and then the entries that were put or deleted, also
// with their parents. It blocks, costs and fails as [Map.Watch] does. Changes beside the entries cause no event.
// Read [MapEvent.Changes]: the embedded [Event] describes the item before the pattern's first *, so its Children are not
// the entries. It has no Value, as with [OnlyChanges], and omits the changes that caused no event.
func (g Group[T]) Watch(ctx context.Context, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return watchEntries[T](ctx, entryWatch{node: g.handle.node, entries: g.handle.entries}, options)
}

// WatchWhere is like [Group.Watch] for the entries that satisfy the condition; see [Map.WatchWhere].
func (g Group[T]) WatchWhere(ctx context.Context, where tree.Condition, options ...WatchOption) iter.Seq2[MapEvent[T], error] {
	return watchEntries[T](ctx, entryWatch{node: g.handle.node, entries: g.handle.entries, where: &where}, options)
}

// groupEntry decodes the item of t that has the given key in the group.
func groupEntry[T any](g groupHandle, t *tree.Tree, key string, item tree.Item) (Entry[T], error) {
	entry, err := newEntry[T](key, item)
	if err != nil {
		err = g.unreadable(t, key, err)
	}
	return entry, err
}

// child returns a handle for one entry.
func (g groupHandle) child(key string) itemHandle {
	path, err := g.entries.Path(key)
	if err != nil {
		// The key "_" is reserved, so an operation that is built from the handle's path fails too.
		return itemHandle{node: g.node, path: g.entries.Root().Child("_"), invalid: g.failed("group", 0, err)}
	}
	return itemHandle{node: g.node, path: path, inGroup: true}
}

// unreadable returns the error for an entry of t that cannot be decoded.
//
//go:noinline
func (g groupHandle) unreadable(t *tree.Tree, key string, cause error) error {
	return g.child(key).failed("read", t.Revision(), cause)
}

//go:noinline
func (g groupHandle) failed(operation string, revision uint64, cause error) error {
	return &Error{Operation: operation, Path: g.entries.Root(), Revision: revision, Err: cause}
}
