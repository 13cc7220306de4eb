package cluster

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"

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
func newEntry[T any](t *tree.Tree, path tree.Path, item tree.Item) (Entry[T], error) {
	entry := Entry[T]{Exists: item.Exists(), Revision: item.Newest()}
	if len(path) > 0 {
		entry.Key = path[len(path)-1]
	}
	if !entry.Exists {
		return entry, nil
	}
	var err error
	if entry.Value, err = decode[T](item.Value()); err != nil {
		return entry, &Error{Operation: "read", Path: path, Revision: t.Revision(), Err: err}
	}
	return entry, nil
}

// decode returns v as a T. The error wraps ErrWrongKind.
func decode[T any](v tree.Value) (T, error) {
	var value, zero T
	if v.Kind() == tree.Null && !takesNull[T]() {
		return zero, fmt.Errorf("%w: cannot decode null into %T", ErrWrongKind, zero)
	}
	if err := v.Decode(&value); err != nil {
		return zero, fmt.Errorf("%w: %w", ErrWrongKind, err)
	}
	return value, nil
}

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

// keepUnknown returns written plus the fields of stored that T lacks, which a newer
// release may have written. known is stored after a round trip through T, so these
// are the fields missing from known. They are dropped if they would change how T
// decodes the result.
func keepUnknown[T any](stored, known, written tree.Value) tree.Value {
	kept := withUnknown(stored, known, written)
	value, err := decode[T](kept)
	again, failed := tree.ValueOf(value)
	if errors.Join(err, failed) != nil || !again.Equal(written) {
		return written
	}
	return kept
}

func withUnknown(stored, known, written tree.Value) tree.Value {
	if written.Equal(known) {
		return stored // keeps what the round trip lost: T decodes a link as a string
	}
	if stored.Kind() != tree.Object || known.Kind() != tree.Object || written.Kind() != tree.Object {
		return written
	}
	members := make(map[string]tree.Value, written.Len())
	for key, value := range stored.Members() {
		if _, knows := known.Get(key); !knows {
			members[key] = value
		}
	}
	for key, value := range written.Members() {
		was, _ := stored.Get(key)
		knew, _ := known.Get(key)
		members[key] = withUnknown(was, knew, value)
	}
	return tree.ObjectValue(members)
}
