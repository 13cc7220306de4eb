package cluster

import (
	"context"
	"slices"

	"example.com/gstate/fsm"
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
//
// Values are converted by [tree.ValueOf] when the Op is created. A conversion error
// is returned by the write that uses the Op.
type Op struct {
	operation  fsm.Operation
	conditions []Condition
	// err is the error from converting the value.
	err error
}

// Put returns an operation that stores value at path, creating the item and its
// parents if they are missing and overwriting the item otherwise. Object keys that
// value omits are deleted. Writing the current value changes nothing. The root
// cannot be overwritten.
//
// An overwritten item is still the same item: it keeps its TTL, which is not
// renewed, its owners and its fencing token. Add [Persist] or [Expire] to the write
// to change that.
//
// Below feature level 3, a Put of an object is sent as two operations, which count
// separately towards limits and in the result of [Node.Outcome].
func Put(path tree.Path, value any) Op { return newOp(fsm.OpPut, path, value) }

// Set returns an operation that merges value into the item at path, creating the
// item and its parents if they are missing. Objects are merged key by key; any
// other value, including an array, replaces what was there. Writing the current
// value changes nothing. The empty path is the root.
//
// To overwrite an object instead of merging into it, use [Put].
func Set(path tree.Path, value any) Op { return newOp(fsm.OpSet, path, value) }

// Insert returns an operation that creates the item at path, and any missing
// parents. It fails with [ErrExists] if the item already exists, and with
// [ErrWrongKind] if an ancestor is a leaf other than null, which [Set] would overwrite.
func Insert(path tree.Path, value any) Op { return newOp(fsm.OpInsert, path, value) }

// Update returns an operation that merges value into the existing item at path, as
// [Set] does. It fails with [ErrNotFound] if the item does not exist.
func Update(path tree.Path, value any) Op { return newOp(fsm.OpUpdate, path, value) }

// Replace returns an operation that overwrites the existing item at path with
// value. Object keys that value omits are deleted. It fails with [ErrNotFound] if
// the item does not exist. The root cannot be replaced.
func Replace(path tree.Path, value any) Op { return newOp(fsm.OpReplace, path, value) }

// Remove returns an operation that deletes the item at path and all its
// descendants. It fails with [ErrNotFound] if the item does not exist. It does not
// renumber the elements of an array; [RemoveAt] does.
func Remove(path tree.Path) Op { return bareOp(fsm.OpRemove, path) }

// Delete returns an operation that deletes the item at path and all its
// descendants. Unlike [Remove], it succeeds if the item does not exist.
func Delete(path tree.Path) Op { return bareOp(fsm.OpDelete, path) }

func newOp(kind fsm.OperationKind, path tree.Path, value any) Op {
	op := bareOp(kind, path)
	if c, ok := value.(converter); ok {
		op.operation.Value, op.err = c.convert()
	} else {
		op.operation.Value, op.err = tree.ValueOf(value)
	}
	return op
}

// bareOp returns an operation without a value. It copies path, because the caller
// may reuse the backing array, as append does.
func bareOp(kind fsm.OperationKind, path tree.Path) Op {
	return Op{operation: fsm.Operation{Kind: kind, Path: slices.Clone(path)}}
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
// cannot be added to an integer that would lose digits as a float64, or below
// feature level 3 to any integer.
//
// From feature level 3 on, here and in [Min] and [Max], null counts as missing, and
// either number may be a uint64 above the int64 range; read such a result with
// [tree.Value.Uint]. The sum of two numbers in the int64 range must stay in that range,
// because the item does not record whether its Go type is unsigned.
func Add(path tree.Path, number any) Op { return newOp(fsm.OpAdd, path, number) }

// Min returns an operation that atomically stores the smaller of number and the
// number at path, or number if the item is missing. The stored number is returned
// in [Result.Value]. It fails with [ErrWrongKind] if the item is not a number.
func Min(path tree.Path, number any) Op { return newOp(fsm.OpMin, path, number) }

// Max returns an operation that atomically stores the larger of number and the
// number at path, or number if the item is missing. The stored number is returned
// in [Result.Value]. It fails with [ErrWrongKind] if the item is not a number.
func Max(path tree.Path, number any) Op { return newOp(fsm.OpMax, path, number) }

// Append returns an operation that atomically appends element to the array at path,
// creating the array if it is missing. The element's index is returned in
// [Result.Value]. It fails with [ErrWrongKind] if the item is not an array.
//
// From feature level 3 on, null, which is how a nil slice is stored, counts as missing
// here and in [Union] and [Difference], and the array may have gaps left by [Remove].
// Append and Union add after the last index; Difference and [RemoveAt] close the gaps
// when they remove an element.
func Append(path tree.Path, element any) Op { return newOp(fsm.OpAppend, path, element) }

// Union returns an operation that atomically appends to the array at path each of
// the elements that the array does not already contain. It creates the array if it
// is missing, and fails with [ErrWrongKind] if the item is not an array. Like
// [Difference], it compares elements as [Equals] does.
func Union(path tree.Path, elements ...any) Op { return newOp(fsm.OpUnion, path, elements) }

// Difference returns an operation that atomically removes all occurrences of the
// elements from the array at path. It does nothing if the item is missing, and
// fails with [ErrWrongKind] if the item is not an array. The later elements move
// up, and each counts towards [fsm.MaxCost] like a written one.
func Difference(path tree.Path, elements ...any) Op { return newOp(fsm.OpDifference, path, elements) }

// RemoveAt returns an operation that removes the element with the given index from
// the array at path and closes the gap. It fails with [ErrNotFound] if there is no
// such element, with [ErrWrongKind] if the item is not an array, and with [ErrLevel]
// below feature level 3. Add a condition such as [Unmodified] if the index comes from
// an earlier read. The index does not count gaps, so it is the index in the decoded slice.
//
// Each later element counts towards [fsm.MaxCost] like a written one. Only the values
// move: a TTL or an owner stays with its index.
func RemoveAt(path tree.Path, index int) Op { return newOp(fsm.OpRemoveAt, path, index) }

// Create returns an operation that inserts value as a child of path under a
// generated key, which is returned in [Result.Value]. The key sorts after every key
// that Create has generated there before, including those of deleted items, so the
// children are ordered by creation. Later operations in the same write can refer to
// the new item as [Written].
func Create(path tree.Path, value any) Op { return newOp(fsm.OpCreate, path, value) }

// Condition is a precondition of a write, and the basis of compare-and-swap. Every
// member evaluates it when the write is applied, at the same position in the Raft
// log. See [Exists], [Missing], [Unmodified], [ItemUnmodified], [Equals], [Matches]
// and [Held].
type Condition struct {
	condition fsm.Condition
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
	return Condition{condition: fsm.Condition{Kind: fsm.CondExists, Path: slices.Clone(path)}}
}

// Missing returns a condition that holds if no item exists at path. Otherwise the
// write fails with [ErrExists].
func Missing(path tree.Path) Condition {
	return Condition{condition: fsm.Condition{Kind: fsm.CondMissing, Path: slices.Clone(path)}}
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
	return Condition{condition: fsm.Condition{Kind: fsm.CondUnmodified, Path: slices.Clone(path), Revision: since}}
}

// Equals returns a compare-and-swap condition on a value. It holds if the whole
// value at path equals value. The write fails with [ErrNotFound] if the item is
// missing, and with [ErrConflict] if the value differs.
//
// From feature level 3 on, values are compared as by [tree.Item.Equivalent]: 10.0
// equals 10, timestamps are compared by instant, and a struct field equals its own Go value.
// To match a nil []byte or [tree.Path] field, pass nil.
func Equals(path tree.Path, value any) Condition {
	converted, err := tree.ValueOf(value)
	return Condition{condition: fsm.Condition{Kind: fsm.CondEquals, Path: slices.Clone(path), Value: converted}, err: err}
}

// ItemUnmodified is like [Unmodified], but ignores changes inside the item's
// children. For an object or array, it holds if no child was added or removed after
// revision since. The write fails with [ErrNotFound] if the item is missing, and
// with [ErrConflict] if it has changed.
func ItemUnmodified(path tree.Path, since uint64) Condition {
	return Condition{condition: fsm.Condition{Kind: fsm.CondItemUnmodified, Path: slices.Clone(path), Revision: since}}
}

// Held returns a fencing condition. It holds if the item at path was created at
// revision token. The write fails with [ErrNotFound] if the item is missing, and
// with [ErrConflict] if it was created at another revision.
//
// When an item is inserted as a lock, the revision of that write is a fencing
// token: a write guarded by Held is rejected once the lock has been released or has
// changed hands, however late the write arrives.
func Held(path tree.Path, token uint64) Condition {
	return Condition{condition: fsm.Condition{Kind: fsm.CondHeld, Path: slices.Clone(path), Revision: token}}
}

// Matches returns a condition that holds if query evaluates to exactly result.
// Otherwise the write fails with [ErrConflict], also if elements were added to the
// result after the caller read it.
//
// Every member evaluates the query when it applies the write. The conditions of one
// write may visit at most [fsm.MaxQueryWork] items in total; beyond that the write
// fails with [ErrTooLarge]. Below feature level 3, the members compare timestamps as
// plain strings.
func Matches(query tree.Query, result any) Condition {
	converted, err := tree.ValueOf(result)
	return Condition{condition: fsm.Condition{Kind: fsm.CondResult, Query: query, Sum: fsm.SumResult(converted, true)}, err: err}
}

// expandPuts rewrites the puts of a command with older operations while the cluster does
// not support fsm.OpPut, so that Put works during an upgrade. It leaves an invalid command
// unchanged, so that the error describes what the caller wrote.
func (n *Node) expandPuts(ctx context.Context, command fsm.Transaction) fsm.Transaction {
	if !hasPut(command.Operations) && !hasPut(command.Else) {
		return command
	}
	level := n.applied.State().Level
	if len(command.Operations)+len(command.Else) > 1 {
		// Expansion could take the write past a limit, so a new cluster gets time to raise its level.
		level = n.levels.Initialized(ctx)
	}
	if level >= putLevel || command.Validate() != nil {
		return command
	}
	command.Operations, command.Else = withoutPuts(command.Operations), withoutPuts(command.Else)
	return command
}

// putLevel is the feature level that fsm.OpPut requires.
const putLevel fsm.Level = 3

func hasPut(operations []fsm.Operation) bool {
	return slices.ContainsFunc(operations, func(o fsm.Operation) bool { return o.Kind == fsm.OpPut || hasPut(o.Leave) })
}

// expandsToTwo reports whether o is a put that a single set cannot express. A set overwrites
// with every value but an object.
func expandsToTwo(o fsm.Operation) bool { return o.Kind == fsm.OpPut && o.Value.Kind() == tree.Object }

// withoutPuts returns equivalent operations of feature level 0.
func withoutPuts(operations []fsm.Operation) (expanded []fsm.Operation) {
	for _, o := range operations {
		switch {
		case expandsToTwo(o):
			// Replace needs an existing item. Setting an empty object creates one if it is
			// missing, and leaves an existing object unchanged.
			expanded = append(expanded, fsm.Operation{Kind: fsm.OpSet, Path: o.Path, Value: tree.ObjectValue(nil)})
			o.Kind = fsm.OpReplace
		case o.Kind == fsm.OpPut:
			o.Kind = fsm.OpSet
		}
		o.Leave = withoutPuts(o.Leave)
		expanded = append(expanded, o)
	}
	return expanded
}

// collapsePuts converts the positions in the response to an expanded command to those of the
// original command.
func collapsePuts(answer fsm.Answer, expanded, original fsm.Transaction) fsm.Answer {
	sent, operations := expanded.Operations, original.Operations
	if answer.Else {
		sent, operations = expanded.Else, original.Else
	}
	if len(sent) == len(operations) {
		return answer
	}
	// The results of a rejected command describe a limit, and have no positions.
	positional := answer.Code == fsm.CodeOK
	answer.Results = slices.Clone(answer.Results)
	for i, o := range operations {
		if !expandsToTwo(o) {
			continue
		}
		if int(answer.At) > len(original.Conditions)+i+1 {
			answer.At--
		}
		if positional && i < len(answer.Results) {
			answer.Results = slices.Delete(answer.Results, i, i+1)
		}
	}
	return answer
}
