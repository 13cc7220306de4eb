package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"example.com/gstate/cluster/internal/preserve"
	"example.com/gstate/tree"
)

// Entry is an item decoded by a [Ref] or a [Map].
type Entry[T any] struct {
	// Key is the last key of the item's path.
	Key string
	// Value is the decoded value, if Exists is true.
	Value T
	// Exists reports whether the item exists. An item whose value is null exists.
	Exists bool
	// Revision is the last revision that changed the item or any descendant, or 0 if
	// the item does not exist. Pass it to Unmodified for a compare-and-swap.
	Revision uint64
}

// newEntry decodes an item into an Entry. After an error the entry has no value.
func newEntry[T any](key string, item tree.Item) (Entry[T], error) {
	entry := Entry[T]{Key: key, Exists: item.Exists(), Revision: item.Newest()}
	var err error
	if entry.Exists {
		entry.Value, err = decode[T](item)
	}
	return entry, err
}

// decodable is a value or an item.
type decodable interface {
	tree.Value | tree.Item
	Kind() tree.Kind
	Decode(dst any) error
}

// decode returns v as a T. The error wraps ErrWrongKind.
func decode[T any, V decodable](v V) (T, error) {
	var value, zero T
	if v.Kind() == tree.Null && !takesNull[T]() {
		return zero, fmt.Errorf("%w: cannot decode null into %T", ErrWrongKind, zero)
	}
	if err := v.Decode(&value); err != nil {
		return zero, fmt.Errorf("%w: %w", ErrWrongKind, err)
	}
	return value, nil
}

// encode converts value for a write through a Ref or Map. It rejects a value that
// the handle could not read back, such as one with a field of type error.
func encode[T any](value T) (tree.Value, error) {
	v, err := tree.ValueOf(value)
	if err != nil {
		return tree.Value{}, err
	}
	if err := v.Decode(new(T)); err != nil {
		return tree.Value{}, fmt.Errorf("%w: the value could not be read back: %w", tree.ErrInvalid, err)
	}
	return v, nil
}

// converter is an operand that newOp converts by a method instead of by tree.ValueOf.
type converter interface{ convert() (tree.Value, error) }

// readable is an operand that is converted by encode.
type readable[T any] struct{ value T }

func (r readable[T]) convert() (tree.Value, error) { return encode(r.value) }

// takesNull reports whether T can represent null. encoding/json accepts null for
// any type, and silently leaves the zero value.
func takesNull[T any]() bool {
	switch reflect.TypeFor[T]().Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return true
	}
	_, unmarshals := any(new(T)).(json.Unmarshaler)
	return unmarshals
}

// keepUnchanged returns stored with the differences between known and written applied to it.
// known is stored after a round trip through T.
func keepUnchanged[T any](stored, known, written tree.Value) tree.Value {
	return preserve.Merge(stored, known, written, func(merged tree.Value) bool {
		value, err := decode[T](merged)
		again, failed := tree.ValueOf(value)
		return errors.Join(err, failed) == nil && again.Equal(written)
	})
}
