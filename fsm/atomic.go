package fsm

import (
	"fmt"
	"math"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Atomic operations compute their result from the item's value at apply time.
// Concurrent additions to one number are never lost and need no condition or retry.

func errKind(o protocol.Operation, item tree.Item) error {
	return fmt.Errorf("%w: cannot apply %v with a value of kind %v to an item of kind %v", protocol.ErrWrongKind, o.Kind, o.Value.Kind(), item.Kind())
}

// compute applies an atomic operation and returns its result: the new number, the
// index of the new element or the new key. The result is null for union and
// difference.
func (d *Draft) compute(o protocol.Operation) (result tree.Value, err error) {
	item, exists := d.edit.Get(o.Path)
	if o.Kind != protocol.OpCreate && d.isNil(item) {
		item, exists = tree.Item{}, false
	}
	if o.Kind == protocol.OpCreate || !exists && o.Kind != protocol.OpDifference {
		if err := d.checkNoLeafOnPath(o); err != nil {
			return tree.Value{}, err
		}
	}
	switch o.Kind {
	case protocol.OpAdd, protocol.OpMin, protocol.OpMax:
		result, err = d.number(o, item, exists)
		if err != nil {
			return tree.Value{}, err
		}
		return result, d.edit.Set(o.Path, result)
	case protocol.OpAppend:
		return d.push(o, item, exists)
	case protocol.OpUnion, protocol.OpDifference:
		return tree.Value{}, d.combine(o, item, exists)
	case protocol.OpCreate:
		return d.create(o)
	}
	return tree.Value{}, fmt.Errorf("%w: unknown %v", tree.ErrInvalid, o.Kind)
}

// isNil reports whether item is a null that counts as a missing number, array or object. Go
// stores a nil pointer, slice or map as null. The rule applies from feature level 3 on.
func (d *Draft) isNil(item tree.Item) bool {
	return d.cost.enforced && item.Exists() && item.Kind() == tree.Null
}

// number returns the result of a numeric operation on item. A float item stays a float.
// Below feature level 3, an integer item rejects a float operand.
func (d *Draft) number(o protocol.Operation, item tree.Item, exists bool) (tree.Value, error) {
	if !exists {
		return o.Value, nil
	}
	if !item.IsLeaf() {
		return tree.Value{}, errKind(o, item)
	}
	switch present := item.Value(); {
	case present.Kind() == tree.Int && o.Value.Kind() == tree.Int:
		return integer(o.Kind, present.Int(), o.Value.Int())
	case present.Kind() == tree.Float && protocol.IsNumber(o.Value.Kind()):
		return float(o.Kind, present.Float(), asFloat(o.Value))
	case present.Kind() == tree.Int && o.Value.Kind() == tree.Float && d.cost.enforced:
		return integerWithFloat(o.Kind, present, o.Value)
	case present.IsNumber() && o.Value.IsNumber() && d.cost.enforced:
		return withLargeUnsigned(o.Kind, present, o.Value)
	}
	return tree.Value{}, errKind(o, item)
}

// integerWithFloat applies a float operand to an integer, which is how JSON writes a whole
// float64. A sum is a float.
func integerWithFloat(kind protocol.OperationKind, present, operand tree.Value) (tree.Value, error) {
	if kind != protocol.OpAdd {
		return extreme(kind, present, operand), nil
	}
	// JSON writes a large float64 as its shortest decimal form, which need not be its exact value.
	converted := asFloat(present)
	if tree.CompareNumbers(tree.FloatValue(converted), present) != 0 && strconv.FormatFloat(converted, 'f', -1, 64) != present.String() {
		return tree.Value{}, fmt.Errorf("%w: the integer %v would lose digits as a float", protocol.ErrWrongKind, present)
	}
	return float(kind, converted, operand.Float())
}

// extreme returns the result of a min or max. It compares exactly, and keeps present in a tie.
func extreme(kind protocol.OperationKind, present, operand tree.Value) tree.Value {
	if by := tree.CompareNumbers(operand, present); by < 0 && kind == protocol.OpMin || by > 0 && kind == protocol.OpMax {
		return operand
	}
	return present
}

// withLargeUnsigned applies an operation to two numbers of which at least one is an unsigned
// integer above the int64 range.
func withLargeUnsigned(kind protocol.OperationKind, present, operand tree.Value) (tree.Value, error) {
	if kind != protocol.OpAdd {
		return extreme(kind, present, operand), nil
	}
	if present.Kind() == tree.Float || operand.Kind() == tree.Float {
		return tree.Value{}, fmt.Errorf("%w: an integer above the int64 range would lose digits as a float", protocol.ErrWrongKind)
	}
	if present.Int() < 0 {
		present, operand = operand, present
	}
	a, _ := present.Uint()
	b, unsigned := operand.Uint()
	if !unsigned {
		b = uint64(operand.Int()) // a is at least 2^63, so the sum wraps around to the difference
	} else if a+b < a {
		return tree.Value{}, fmt.Errorf("%w: %d + %d overflows uint64", tree.ErrTooLarge, a, b)
	}
	return tree.ValueOf(a + b)
}

func asFloat(v tree.Value) float64 {
	if v.Kind() == tree.Int {
		return float64(v.Int())
	}
	return v.Float()
}

func integer(kind protocol.OperationKind, a, b int64) (tree.Value, error) {
	switch kind {
	case protocol.OpMin:
		return tree.IntValue(min(a, b)), nil
	case protocol.OpMax:
		return tree.IntValue(max(a, b)), nil
	}
	sum := a + b
	if b > 0 && sum < a || b < 0 && sum > a {
		return tree.Value{}, fmt.Errorf("%w: %d + %d overflows int64", tree.ErrTooLarge, a, b)
	}
	return tree.IntValue(sum), nil
}

func float(kind protocol.OperationKind, a, b float64) (tree.Value, error) {
	switch kind {
	case protocol.OpMin:
		return tree.FloatValue(min(a, b)), nil
	case protocol.OpMax:
		return tree.FloatValue(max(a, b)), nil
	}
	sum := a + b
	if math.IsInf(sum, 0) {
		return tree.Value{}, fmt.Errorf("%w: %g + %g overflows float64", tree.ErrTooLarge, a, b)
	}
	return tree.FloatValue(sum), nil
}

// isArray reports whether the array operations accept item. From feature level 3 on it may have gaps.
func (d *Draft) isArray(item tree.Item) bool {
	_, isArray := item.NextIndex()
	return isArray && (d.cost.enforced || item.Kind() == tree.Array)
}

// push appends an element to an array and returns its index. It leaves gaps open, because a
// lifetime stays with its index, and an expired lease is a common cause of a gap.
func (d *Draft) push(o protocol.Operation, item tree.Item, exists bool) (tree.Value, error) {
	if !exists {
		return tree.IntValue(0), d.edit.Set(o.Path, tree.ArrayValue(o.Value))
	}
	if !d.isArray(item) {
		return tree.Value{}, errKind(o, item)
	}
	index, _ := item.NextIndex()
	return tree.IntValue(index), d.edit.Set(o.Path.Child(strconv.FormatInt(index, 10)), o.Value)
}

// checkNoLeafOnPath returns ErrWrongKind if o, by creating its item, would turn a leaf on
// its path into an object. From feature level 3 on, only OpSet and, below ProtectLevel, OpPut
// may do that, unless the leaf is null.
func (d *Draft) checkNoLeafOnPath(o protocol.Operation) error {
	if !d.cost.enforced {
		return nil
	}
	item, _ := d.edit.Get(nil)
	for _, key := range o.Path {
		if item.IsLeaf() && !d.isNil(item) {
			return errKind(o, item)
		}
		item, _ = item.Child(key)
	}
	if o.Kind == protocol.OpCreate && item.IsLeaf() && !d.isNil(item) {
		return errKind(o, item)
	}
	return nil
}

// create inserts a child under a generated key and returns the key.
func (d *Draft) create(o protocol.Operation) (tree.Value, error) {
	key := protocol.CreatedKey(d.edit.Revision()+1, d.created)
	d.created++
	return tree.StringValue(key), d.edit.Insert(o.Path.Child(key), o.Value)
}
