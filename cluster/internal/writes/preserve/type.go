package preserve

import (
	"cmp"
	"reflect"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// Type describes the Go type through which a change was made.
type Type struct {
	// ReadsBack reports whether the type decodes a value as it decodes the written one.
	ReadsBack func(tree.Value) bool
	// Reorders is the result of MayReorder. If it is false, another order of an array is an edit.
	Reorders bool
	// StrictNames has the names of the fields with the option case:strict. Another spelling of such a name is an unknown field.
	StrictNames map[string]bool
	// RoundTrip decodes a value and encodes it again. FullRoundTrip also writes the fields that omitempty and
	// omitzero leave out. Both return null if they fail.
	RoundTrip, FullRoundTrip func(tree.Value) tree.Value
	// Varies reports whether round trips of the written value differ by themselves in the given way.
	Varies func(places) bool
}

// respellsStrictName reports whether key is one of StrictNames in another case.
func (t Type) respellsStrictName(key string) bool {
	for name := range t.StrictNames {
		if strings.EqualFold(name, key) {
			return !t.StrictNames[key]
		}
	}
	return false
}

// traits are the facts about a Go type, and the types inside it, that a merge needs.
type traits struct {
	hasJSONMethod bool
	strictNames   map[string]bool
}

// knownTraits maps a reflect.Type to its *traits. The search can take longer than the rest of a merge.
var knownTraits sync.Map

func traitsOf(t reflect.Type) *traits {
	cached, ok := knownTraits.Load(t)
	if ok {
		return cached.(*traits)
	}
	found := &traits{strictNames: map[string]bool{}}
	found.search(t, map[reflect.Type]bool{})
	knownTraits.Store(t, found)
	return found
}

// MayReorder reports whether a round trip through t may change the order of an array. Only a JSON method can do so.
func MayReorder(t reflect.Type) bool { return traitsOf(t).hasJSONMethod }

// search adds the traits of t and the types inside it. It skips those in seen, and adds the others.
func (found *traits) search(t reflect.Type, seen map[reflect.Type]bool) {
	if t == reflect.TypeFor[time.Time]() || seen[t] {
		return
	}
	seen[t] = true
	if t.PkgPath() != "" || t.Kind() == reflect.Struct { // no other type has methods
		found.hasJSONMethod = found.hasJSONMethod || codec.HasJSONMethod(t)
	}
	switch t.Kind() {
	case reflect.Pointer, reflect.Slice, reflect.Array, reflect.Map:
		found.search(t.Elem(), seen)
	case reflect.Struct:
		for field := range t.Fields() {
			tag := field.Tag.Get("json")
			if tag == "-" || !field.IsExported() && !field.Anonymous {
				continue
			}
			parts := strings.Split(tag, ",")
			if slices.Contains(parts[1:], "case:strict") {
				found.strictNames[cmp.Or(parts[0], field.Name)] = true
			}
			found.search(field.Type, seen)
		}
	}
}
