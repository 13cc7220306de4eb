package cluster

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Op is one operation of a write, with optional conditions. Creating an Op changes
// nothing: pass it to [Node.Apply], [Tx.Do] or a [Transaction].
//
//   - [Put], [Set], [Insert], [Update], [Replace], [Remove] and [Delete] write and
//     delete items.
//   - [Add], [Min], [Max], [Append], [Union], [Difference] and [Create] are atomic
//     read-modify-write operations, which need no condition or retry. Like [Insert],
//     they fail with [ErrWrongKind] rather than create an item below a leaf other than null.
//   - [RemoveAt] removes an array element and closes the gap.
//   - [Expire], [Persist], [Ephemeral], [KeepWhile], [OnLeave] and
//     [DeleteWhenEmpty] control an item's lifetime.
//   - [Once] drops operations that are a duplicate.
//   - [Declare], [Consume] and [ConsumeSpare] declare the path of a recipe.
//
// Values are converted by [tree.ValueOf] when the Op is created. A conversion error
// is returned by the write that uses the Op.
type Op struct {
	operation  protocol.Operation
	conditions []Condition
	// declaration is set if the operation is an protocol.OpDeclare.
	declaration *declaration
	// guards is the number of operations after this one that [Once] drops if the marker exists.
	guards int
	// err is the error from converting the value.
	err error
}

// Put returns an operation that stores value at path, creating the item and its
// parents if they are missing and overwriting the item otherwise. Object keys that
// value omits are deleted. Writing the current value changes nothing. The root
// cannot be overwritten.
//
// Put fails with [ErrWrongKind] if an ancestor is a leaf other than null, which [Set] would
// overwrite. Like any operation that stores a value, it also does so if it would remove the holder
// of a lock, or an entry of another recipe of [ClassLive], at or below path. From feature level 10, the same
// holds if value omits or lowers an ID generator below path, or omits a schedule, a reaction, or a task, a dead letter or the pause of a queue there,
// as an outdated copy of the item can. [Ref.Put] keeps those. No value can add a task to a queue below path that has items.
//
// An overwritten item is still the same item: it keeps its TTL, which is not
// renewed, its owners and its fencing token. Add [Persist] or [Expire] to the write
// to change that.
func Put(path tree.Path, value any) Op { return newOp(protocol.OpPut, path, value) }

// Set returns an operation that merges value into the item at path, creating the
// item and its parents if they are missing. Objects are merged key by key; any
// other value, including an array, replaces what was there. Writing the current
// value changes nothing. The empty path is the root.
//
// To overwrite an object instead of merging into it, use [Put].
func Set(path tree.Path, value any) Op { return newOp(protocol.OpSet, path, value) }

// Insert returns an operation that creates the item at path, and any missing
// parents. It fails with [ErrExists] if the item already exists, and with
// [ErrWrongKind] if an ancestor is a leaf other than null, which [Set] would overwrite.
func Insert(path tree.Path, value any) Op { return newOp(protocol.OpInsert, path, value) }

// Update returns an operation that merges value into the existing item at path, as
// [Set] does. It fails with [ErrNotFound] if the item does not exist.
func Update(path tree.Path, value any) Op { return newOp(protocol.OpUpdate, path, value) }

// Replace returns an operation that overwrites the existing item at path with
// value. Object keys that value omits are deleted. It fails with [ErrNotFound] if
// the item does not exist. The root cannot be replaced.
func Replace(path tree.Path, value any) Op { return newOp(protocol.OpReplace, path, value) }

// Remove returns an operation that deletes the item at path and all its
// descendants. It fails with [ErrNotFound] if the item does not exist. It does not
// renumber the elements of an array; [RemoveAt] does.
func Remove(path tree.Path) Op { return bareOp(protocol.OpRemove, path) }

// Delete returns an operation that deletes the item at path and all its
// descendants. Unlike [Remove], it succeeds if the item does not exist.
func Delete(path tree.Path) Op { return bareOp(protocol.OpDelete, path) }

func newOp(kind protocol.OperationKind, path tree.Path, value any) Op {
	op := bareOp(kind, path)
	op.operation.Value, op.err = tree.ValueOf(value)
	return op
}

// bareOp returns an operation without a value. It copies path, because the caller
// may reuse the backing array, as append does.
func bareOp(kind protocol.OperationKind, path tree.Path) Op {
	return Op{operation: protocol.Operation{Kind: kind, Path: slices.Clone(path)}}
}

// If returns a copy of the operation with conditions added. All conditions of a
// write are evaluated before its first operation is applied, and one that fails
// rejects the whole write.
func (o Op) If(conditions ...Condition) Op {
	o.conditions = append(o.conditions[:len(o.conditions):len(o.conditions)], conditions...)
	return o
}

// The operations below compute their result from the stored value at apply time, so
// they cannot be stale.

// Add returns an operation that atomically adds number to the number at path. A
// missing item counts as 0. The sum is returned in [Result.Value].
//
// The sum is a float if either number is. Add fails with [ErrTooLarge] if the sum
// overflows 64 bits, and with [ErrWrongKind] if the item is not a number. A float
// cannot be added to an integer that would lose digits as a float64.
//
// Here and in [Min] and [Max], null counts as missing, and
// either number may be a uint64 above the int64 range; read such a result with
// [tree.Value.Uint]. The sum of two numbers in the int64 range must stay in that range,
// because the item does not record whether its Go type is unsigned.
func Add(path tree.Path, number any) Op { return newOp(protocol.OpAdd, path, number) }

// Min returns an operation that atomically stores the smaller of number and the
// number at path, or number if the item is missing. The stored number is returned
// in [Result.Value]. It fails with [ErrWrongKind] if the item is not a number.
func Min(path tree.Path, number any) Op { return newOp(protocol.OpMin, path, number) }

// Max returns an operation that atomically stores the larger of number and the
// number at path, or number if the item is missing. The stored number is returned
// in [Result.Value]. It fails with [ErrWrongKind] if the item is not a number.
func Max(path tree.Path, number any) Op { return newOp(protocol.OpMax, path, number) }

// Append returns an operation that atomically appends element to the array at path,
// creating the array if it is missing. The element's index is returned in
// [Result.Value]. It fails with [ErrWrongKind] if the item is not an array.
//
// Null, which is how a nil slice is stored, counts as missing
// here and in [Union] and [Difference], and the array may have gaps left by [Remove].
// Append and Union add after the last index; Difference and [RemoveAt] close the gaps
// when they remove an element. All four fail with [ErrWrongKind] if the array has a key
// that is not an index below 2^62.
func Append(path tree.Path, element any) Op { return newOp(protocol.OpAppend, path, element) }

// Union returns an operation that atomically appends to the array at path each of
// the elements that the array does not already contain. It creates the array if it
// is missing, and fails with [ErrWrongKind] if the item is not an array. Like
// [Difference], it compares elements as [Equals] does.
func Union(path tree.Path, elements ...any) Op { return newOp(protocol.OpUnion, path, elements) }

// Difference returns an operation that atomically removes all occurrences of the
// elements from the array at path. It does nothing if the item is missing, and
// fails with [ErrWrongKind] if the item is not an array. The later elements move
// up, and each counts towards [fsm.MaxCost] like a written one.
func Difference(path tree.Path, elements ...any) Op {
	return newOp(protocol.OpDifference, path, elements)
}

// RemoveAt returns an operation that removes the element with the given index from
// the array at path and closes the gap. It fails with [ErrNotFound] if there is no
// such element, and with [ErrWrongKind] if the item is not an array.
// Add a condition such as [Unmodified] if the index comes from
// an earlier read. The index does not count gaps, so it is the index in the decoded slice.
//
// Each later element counts towards [fsm.MaxCost] like a written one. Only the values
// move, which is why items in an array cannot get a lifetime. One from before feature level 9, or from
// before its object was overwritten with an array, stays with its index. It can be renewed, and backups keep it.
func RemoveAt(path tree.Path, index int) Op { return newOp(protocol.OpRemoveAt, path, index) }

// Create returns an operation that inserts value as a child of path under a
// generated key, which is returned in [Result.Value]. The key sorts after every key
// that Create has generated there before, including those of deleted items, so the
// children are ordered by creation. Later operations in the same write can refer to
// the new item as [Written].
func Create(path tree.Path, value any) Op { return newOp(protocol.OpCreate, path, value) }
