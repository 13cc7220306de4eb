package preserve

import (
	"encoding/json"
	"reflect"
	"sync"
	"time"

	"example.com/gstate/tree"
)

// Type describes the Go type through which a change was made.
type Type struct {
	// ReadsBack reports whether the type decodes a value as it decodes the written one.
	ReadsBack func(tree.Value) bool
	// Reorders is the result of MayReorder. If it is false, another order of an array is an edit.
	Reorders bool
	// RoundTrip decodes a value and encodes it again. FullRoundTrip also writes the fields that omitempty and
	// omitzero leave out. Both return null if they fail.
	RoundTrip, FullRoundTrip func(tree.Value) tree.Value
	// Varies reports whether round trips of the written value differ by themselves in the given way.
	Varies func(places) bool
}

// reordering maps a reflect.Type to the result of MayReorder. The search can take longer than the rest of a merge.
var reordering sync.Map

// MayReorder reports whether a round trip through t may change the order of an array. Only a JSON method can do so.
func MayReorder(t reflect.Type) bool {
	reorders, known := reordering.Load(t)
	if !known {
		reorders = hasJSONMethod(t, make(map[reflect.Type]bool))
		reordering.Store(t, reorders)
	}
	return reorders.(bool)
}

// hasJSONMethod searches t and the types inside it. It skips those in seen, and adds the others.
func hasJSONMethod(t reflect.Type, seen map[reflect.Type]bool) bool {
	if t == reflect.TypeFor[time.Time]() || seen[t] {
		return false
	}
	seen[t] = true
	if t.PkgPath() != "" || t.Kind() == reflect.Struct { // no other type has methods
		pointer := reflect.PointerTo(t)
		if pointer.Implements(reflect.TypeFor[json.Marshaler]()) || pointer.Implements(reflect.TypeFor[json.Unmarshaler]()) {
			return true
		}
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		return hasJSONMethod(t.Elem(), seen)
	case reflect.Struct:
		for i := range t.NumField() {
			field := t.Field(i)
			stored := (field.IsExported() || field.Anonymous) && field.Tag.Get("json") != "-"
			if stored && hasJSONMethod(field.Type, seen) {
				return true
			}
		}
	}
	return false
}
