package cluster

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Condition is a precondition of a write, and the basis of compare-and-swap. Every
// member evaluates it when the write is applied, at the same position in the Raft
// log. See [Exists], [Missing], [Unmodified], [ItemUnmodified], [Equals], [Matches]
// and [Held].
type Condition struct {
	condition protocol.Condition
	// err is the error from converting the caller's value, if any.
	err error
	// failure is the error set by FailWith, if any.
	failure error
}

// FailWith returns a copy of the condition whose failure also matches err, so that
// the caller can tell it from a failed operation with the same error, such as
// [ErrNotFound]. A write evaluates such conditions before all others. The conditions
// of package recipe fail with recipe.ErrLost.
//
// err is not replicated, so an error from [Node.Outcome] does not match it.
func (c Condition) FailWith(err error) Condition {
	c.failure = err
	return c
}

// Exists returns a condition that holds if an item exists at path. Otherwise the
// write fails with [ErrNotFound].
func Exists(path tree.Path) Condition {
	return Condition{condition: protocol.Condition{Kind: protocol.CondExists, Path: slices.Clone(path)}}
}

// Missing returns a condition that holds if no item exists at path. Otherwise the
// write fails with [ErrExists].
func Missing(path tree.Path) Condition {
	return Condition{condition: protocol.Condition{Kind: protocol.CondMissing, Path: slices.Clone(path)}}
}

// Unmodified returns a compare-and-swap condition on a revision. It holds if the
// item at path exists and neither it nor any descendant has changed after revision
// since. The write fails with [ErrNotFound] if the item is missing, and with
// [ErrConflict] if it has changed or was deleted and recreated.
//
// For since, pass [tree.Tree.Revision] of the tree that was read,
// [tree.Item.Newest] of the item, or [Entry].Revision. Do not pass
// [tree.Item.Modified], which ignores changes to descendants. A revision that the
// cluster has not reached also fails with ErrConflict.
func Unmodified(path tree.Path, since uint64) Condition {
	return Condition{condition: protocol.Condition{Kind: protocol.CondUnmodified, Path: slices.Clone(path), Revision: since}}
}

// Equals returns a compare-and-swap condition on a value. It holds if the whole
// value at path equals value. The write fails with [ErrNotFound] if the item is
// missing, and with [ErrConflict] if the value differs.
//
// Values are compared as by [tree.Item.Equivalent]: 10.0
// equals 10, timestamps are compared by instant, and a struct field equals its own Go value.
// To match a nil []byte or [tree.Path] field, pass nil.
func Equals(path tree.Path, value any) Condition {
	converted, err := tree.ValueOf(value)
	return Condition{condition: protocol.Condition{Kind: protocol.CondEquals, Path: slices.Clone(path), Value: converted}, err: err}
}

// ItemUnmodified is like [Unmodified], but ignores changes inside the item's
// children. For an object or array, it holds if no child was added or removed after
// revision since. The write fails with [ErrNotFound] if the item is missing, and
// with [ErrConflict] if it has changed.
func ItemUnmodified(path tree.Path, since uint64) Condition {
	return Condition{condition: protocol.Condition{Kind: protocol.CondItemUnmodified, Path: slices.Clone(path), Revision: since}}
}

// Held returns a fencing condition. It holds if the item at path was created at
// revision token. The write fails with [ErrNotFound] if the item is missing, and
// with [ErrConflict] if it was created at another revision.
//
// When an item is inserted as a lock, the revision of that write is a fencing
// token: a write guarded by Held is rejected once the lock has been released or has
// changed hands, however late the write arrives.
func Held(path tree.Path, token uint64) Condition {
	return Condition{condition: protocol.Condition{Kind: protocol.CondHeld, Path: slices.Clone(path), Revision: token}}
}

// Matches returns a condition that holds if query evaluates to exactly result.
// Otherwise the write fails with [ErrConflict], also if elements were added to the
// result after the caller read it.
//
// Every member evaluates the query when it applies the write. The conditions of one
// write may visit at most [fsm.MaxQueryWork] items in total; beyond that the write
// fails with [ErrTooLarge].
//
// The members know no Go types. With a query from [Map.Query] or [Group.Query], the write therefore fails with [ErrInvalid]
// if an entry stores a field of the filter or order under a key in another case; see [Map.Migrate]. Until the last
// member has been upgraded from v0.11.0, the write misses the first such key if this node has not applied it yet.
func Matches(query tree.Query, result any) Condition {
	converted, err := tree.ValueOf(result)
	return Condition{condition: protocol.Condition{Kind: protocol.CondResult, Query: query, Sum: protocol.SumResult(converted, true)}, err: err}
}
