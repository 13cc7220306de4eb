package cluster

import (
	"context"
	"iter"
	"reflect"
	"slices"
	"time"

	"example.com/gstate/tree"
)

// Map is a typed handle for the object at a path, whose children are each decoded
// as a T. A missing item is an empty map, and so is null, as which a nil Go map is stored. Any other item that is not
// an object gives [ErrWrongKind]. A Map holds no data and is safe for concurrent use. Entries are
// encoded and decoded as described for [Ref].
//
// Methods that write take optional conditions, block until the write is applied on
// this node or ctx is done, and return the tree's revision after the write. See
// [Node.Apply] for their errors.
type Map[T any] struct {
	entries mapHandle
}

// NewMap returns a handle for the map at path. The item need not exist.
func NewMap[T any](node *Node, path tree.Path) Map[T] {
	return Map[T]{mapHandle{node: node, path: slices.Clone(path)}}
}

// Path returns a copy of the map's path, for use in conditions and operations.
func (m Map[T]) Path() tree.Path { return slices.Clone(m.entries.path) }

// Ref returns a handle for the entry with the given key. Use it to read and write
// the entry in a transaction, or as part of another write.
func (m Map[T]) Ref(key string) Ref[T] {
	return Ref[T]{m.entries.child(key)}
}

// WithTTL returns a handle for the same map whose writes, including Create, also start
// or renew the lease of the entry that they write. Each entry expires on its own; see
// [Ref.WithTTL]. To renew, remove or read one entry's TTL, use its [Map.Ref].
func (m Map[T]) WithTTL(ttl time.Duration) Map[T] {
	m.entries.lease = leaseOps(ttl)
	return m
}

// Read returns the entry for key by a linearizable read: it sees every write that was
// acknowledged, on any node, before the call. It blocks and fails as [Ref.Read] does.
func (m Map[T]) Read(ctx context.Context, key string) (Entry[T], error) {
	return m.Ref(key).Read(ctx)
}

// Get returns the entry for key from this node's local state, which can be stale: it may lack a
// write that another node has acknowledged, unlike [Map.Read]. Get does not block. A
// missing entry has Exists set to false and is not an error. The error matches
// [ErrWrongKind] if the entry cannot be decoded as a T.
func (m Map[T]) Get(key string) (Entry[T], error) {
	t, item, err := m.entries.get(key)
	if err != nil {
		return Entry[T]{}, err
	}
	return mapEntry[T](m.entries, t, key, item)
}

// mapEntry decodes the item of t that has the given key in the map.
func mapEntry[T any](m mapHandle, t *tree.Tree, key string, item tree.Item) (Entry[T], error) {
	entry, err := newEntry[T](key, item)
	if err != nil {
		err = m.unreadable(t, key, err)
	}
	return entry, err
}

// Put stores the entry for key. It keeps the collections below a plain struct, and blocks and returns as [Ref.Put] does.
func (m Map[T]) Put(ctx context.Context, key string, value T, conditions ...Condition) (uint64, error) {
	return m.Ref(key).Put(ctx, value, conditions...)
}

// Overwrite is like [Map.Put], but replaces the whole entry, and so deletes the collections below it. See [Ref.Overwrite].
func (m Map[T]) Overwrite(ctx context.Context, key string, value T, conditions ...Condition) (uint64, error) {
	return m.Ref(key).Overwrite(ctx, value, conditions...)
}

// Insert creates the entry for key, and fails with [ErrExists] if it already
// exists. It blocks and returns as [Ref.Insert] does.
func (m Map[T]) Insert(ctx context.Context, key string, value T, conditions ...Condition) (uint64, error) {
	return m.Ref(key).Insert(ctx, value, conditions...)
}

// Create adds an entry under a generated key, and returns the key and the revision.
// Generated keys sort in order of creation; see [Create]. It blocks and fails as
// [Node.Apply] does.
func (m Map[T]) Create(ctx context.Context, value T, conditions ...Condition) (key string, revision uint64, err error) {
	return m.entries.create(ctx, reflect.TypeFor[T](), value, conditions)
}

// Update atomically replaces the entry for key with the result of change, which is
// called again after a conflict. It fails with [ErrNotFound] if the entry does not
// exist. See [Ref.Update] for details.
func (m Map[T]) Update(ctx context.Context, key string, change func(T) (T, error), conditions ...Condition) (uint64, error) {
	return m.Ref(key).Update(ctx, change, conditions...)
}

// Upsert is like [Map.Update], but creates the entry if it is missing. In that case change gets the
// zero value and false. See [Ref.Upsert].
func (m Map[T]) Upsert(ctx context.Context, key string, change func(value T, exists bool) (T, error), conditions ...Condition) (uint64, error) {
	return m.Ref(key).Upsert(ctx, change, conditions...)
}

// Remove deletes the entry for key, and fails with [ErrNotFound] if it does not
// exist. It blocks and returns as [Ref.Remove] does.
func (m Map[T]) Remove(ctx context.Context, key string, conditions ...Condition) (uint64, error) {
	return m.Ref(key).Remove(ctx, conditions...)
}

// Delete deletes the entry for key, and succeeds if it does not exist. It blocks
// and returns as [Ref.Delete] does.
func (m Map[T]) Delete(ctx context.Context, key string, conditions ...Condition) (uint64, error) {
	return m.Ref(key).Delete(ctx, conditions...)
}

// Len returns the number of entries in this node's local state, including any that
// cannot be decoded as a T. It does not block. The error matches [ErrWrongKind] if
// the item is neither an object nor null, and [ErrNotReady] as for [Node.ReadLocal].
func (m Map[T]) Len() (int, error) {
	return m.entries.len()
}

// All returns an iterator over the entries in this node's local state at the time
// of the call, in key order. It decodes entries lazily and does not block. An entry
// that cannot be decoded as a T is yielded with [ErrWrongKind], and the iteration
// continues. A node that has not caught up since it started yields only
// [ErrNotReady]; see [Node.ReadLocal].
func (m Map[T]) All() iter.Seq2[Entry[T], error] {
	t, err := m.entries.node.readLocalFor(m.entries.path)
	if err != nil {
		return func(yield func(Entry[T], error) bool) { yield(Entry[T]{}, err) }
	}
	return m.AllFrom(t)
}

// AllFrom is like [Map.All], but reads from t. Pass a tree from [Node.Read] for a
// linearizable read.
func (m Map[T]) AllFrom(t *tree.Tree) iter.Seq2[Entry[T], error] {
	return func(yield func(Entry[T], error) bool) { yieldMapEntries(m.entries, t, yield) }
}

func yieldMapEntries[T any](m mapHandle, t *tree.Tree, yield func(Entry[T], error) bool) {
	err := m.each(t, func(key string, item tree.Item) bool { return yield(mapEntry[T](m, t, key, item)) })
	if err != nil {
		yield(Entry[T]{}, err)
	}
}
