// Package codec converts between Go values and stored values for every typed handle, so that all
// accept and refuse the same values.
package codec

import (
	"bytes"
	"encoding"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Stored is a value or an item.
type Stored interface {
	tree.Value | tree.Item
	Kind() tree.Kind
	Decode(dst any) error
}

// Decode returns v as a T. The error wraps protocol.ErrWrongKind.
func Decode[T any, V Stored](v V) (T, error) {
	var value, zero T
	if err := decodeStored(v, &value); err != nil {
		return zero, err
	}
	return value, nil
}

// Type is a Go type, for code without type parameters. The compiler translates generic code again for each type
// in each package that uses it, so the typed handles keep their logic in such code.
type Type interface {
	// Decode is the function Decode for this type. After an error it returns the type's zero value.
	Decode(v tree.Value) (any, error)
	// Reflect returns the type.
	Reflect() reflect.Type
}

// TypeFor returns the Type of T.
func TypeFor[T any]() Type { return (*typeFor[T])(nil) }

type typeFor[T any] struct{}

func (*typeFor[T]) Decode(v tree.Value) (any, error) { return Decode[T](v) }
func (*typeFor[T]) Reflect() reflect.Type            { return reflect.TypeFor[T]() }

// Encode converts value for a write. It rejects a value that Decode could not read back, such as one
// with a field of type error. The error wraps tree.ErrInvalid or tree.ErrTooLarge.
func Encode[T any](value T) (tree.Value, error) { return EncodeAs(reflect.TypeFor[T](), value) }

// EncodeAs is Encode for a value of type t.
func EncodeAs(t reflect.Type, value any) (tree.Value, error) {
	v, err := tree.ValueOf(value)
	if err != nil {
		return tree.Value{}, err
	}
	if err := decode(v, reflect.New(t).Interface()); err != nil {
		return tree.Value{}, fmt.Errorf("%w: the value could not be read back: %w", tree.ErrInvalid, err)
	}
	return v, nil
}

// EncodeMessage is Encode for a value whose receiver may use another type, such as a job. A T that is made only for
// sending need not read the value back: an interface, or a type that has a marshal method but no unmarshal method.
func EncodeMessage[T any](value T) (tree.Value, error) {
	return encodeMessage(reflect.TypeFor[T](), value)
}

func encodeMessage(t reflect.Type, value any) (tree.Value, error) {
	v, err := EncodeAs(t, value)
	if err == nil {
		return v, nil
	}
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if t.Kind() == reflect.Interface || marshals(t) && !unmarshalsJSON(t) && !implements[encoding.TextUnmarshaler](t) {
		return tree.ValueOf(value)
	}
	return v, err
}

// Copy returns a deep copy of what a write would store of value. The copy is not stored, so it may have
// numbers with more digits than Encode accepts.
func Copy[T any](value T) (copied T, err error) {
	v, err := tree.ValueOf(value)
	if err == nil {
		err = v.Decode(&copied)
		return copied, err
	}
	_, lost := errors.AsType[lostContent](err)
	text, failed := json.Marshal(&value)
	if lost || failed != nil {
		return copied, err
	}
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.UseNumber()
	err = decoder.Decode(&copied)
	return copied, err
}

// lostContent is the error of tree.ValueOf for a struct whose content no encoding would keep.
type lostContent interface {
	error
	LosesContent()
}

// decodeStored is decode with the error of Decode.
func decodeStored[V Stored](v V, dst any) error {
	if err := decode(v, dst); err != nil {
		return fmt.Errorf("%w: %w", protocol.ErrWrongKind, err)
	}
	return nil
}

// decode stores v in the variable that dst points to.
func decode[V Stored](v V, dst any) error {
	if v.Kind() == tree.Null {
		if t := reflect.TypeOf(dst).Elem(); !takesNull(t) {
			return fmt.Errorf("cannot decode null into %v", t)
		}
	}
	return v.Decode(dst)
}

// takesNull reports whether t can represent null, or has no content that null could fail to give.
// encoding/json accepts null for any type, and silently leaves the zero value.
func takesNull(t reflect.Type) bool {
	switch t.Kind() {
	case reflect.Pointer, reflect.Map, reflect.Slice, reflect.Interface:
		return true
	}
	return unmarshalsJSON(t) || t.Size() == 0 || zeroIsNull(t)
}

// zeroIsNull reports whether a marshal method converts the zero value of t to null.
func zeroIsNull(t reflect.Type) bool {
	defer func() { _ = recover() }() // the method need not expect a zero value
	v, err := tree.ValueOf(reflect.Zero(t).Interface())
	return err == nil && v.Kind() == tree.Null
}
