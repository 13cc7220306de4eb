package tree

import (
	"encoding/json"
	"reflect"
	"sync"
	"sync/atomic"
)

// typePlan holds what the conversions need to know about a Go type, so that method sets and struct
// tags are inspected once. Except for form and natural, it is immutable after planOf has returned it.
type typePlan struct {
	typ                reflect.Type
	kind               reflect.Kind
	marshal, unmarshal conversion
	byPointer          bool // the marshal method has a pointer receiver, and is called even for an unaddressable value
	duration           bool // the type is time.Duration

	key, elem *typePlan       // of a map; elem also of a pointer, slice or array
	values    reflect.Type    // of a map: a slice of its elements
	fields    []fieldPlan     // of a struct, in CompareKeys order
	byName    map[string]int  // indexes into fields
	names     []string        // of a struct; see FieldsOf
	unknown   []int           // of a struct: the index of the Unknown that it embeds, or nil
	rest      *fieldPlan      // of a struct: the embedded map or jsontext.Value, or nil; excludes unknown
	former    []fieldPlan     // of a struct: the fields with the option "embed" that v0.11.0 stored under their names
	shape     shape           // see typedShape
	unstored  []unstoredField // of a struct

	form    atomic.Pointer[marshaledForm] // set by the first search that needs it
	natural atomic.Pointer[bool]          // likewise; see typeOrder.hasNaturalOrder
}

// conversion selects how a type is converted in one direction.
type conversion uint8

const (
	byKind       conversion = iota // according to its reflect.Kind
	byJSONMethod                   // MarshalJSONTo, MarshalJSON, UnmarshalJSONFrom or UnmarshalJSON
	byTextMethod                   // MarshalText, AppendText or UnmarshalText
	asValue                        // Value
	asTime                         // time.Time
	asNumber                       // json.Number
	asPath                         // Path, when decoding
)

// typePlans maps a reflect.Type to its complete *typePlan.
var typePlans sync.Map

// planOf returns the plan of t.
func planOf(t reflect.Type) *typePlan {
	if p, ok := typePlans.Load(t); ok {
		return p.(*typePlan)
	}
	// Plans of recursive types refer to each other, so none is published before all are complete.
	built := planner{}
	p := built.plan(t)
	for t, p := range built {
		typePlans.Store(t, p)
	}
	return p
}

// planner holds the plans that are being built.
type planner map[reflect.Type]*typePlan

func (b planner) plan(t reflect.Type) *typePlan {
	if p, ok := typePlans.Load(t); ok {
		return p.(*typePlan)
	}
	if p := b[t]; p != nil {
		return p
	}
	p := &typePlan{typ: t, kind: t.Kind(), duration: t.PkgPath() == "time" && t.Name() == "Duration"}
	p.shape = shape{form: formTyped, plan: p}
	b[t] = p
	switch t {
	case reflect.TypeFor[Value]():
		p.marshal, p.unmarshal = asValue, asValue
	case reflect.TypeFor[json.Number]():
		p.marshal, p.unmarshal = asNumber, asNumber
	case reflect.TypeFor[Path]():
		p.unmarshal = asPath
	default:
		p.findMethods()
	}
	switch p.kind {
	case reflect.Map:
		p.key, p.elem, p.values = b.plan(t.Key()), b.plan(t.Elem()), reflect.SliceOf(t.Elem())
	case reflect.Pointer, reflect.Slice, reflect.Array:
		p.elem = b.plan(t.Elem())
	case reflect.Struct:
		b.findFields(p)
		p.names = p.declaredNames()
	}
	return p
}

// pointee returns the plan of what p points to, through any number of pointers, or else p.
func (p *typePlan) pointee() *typePlan {
	for n := 0; p.kind == reflect.Pointer && n < maxRecursion; n++ {
		p = p.elem
	}
	return p
}

func (p *typePlan) isList() bool { return p.kind == reflect.Slice || p.kind == reflect.Array }

func implements[I any](t reflect.Type) bool { return t.Implements(reflect.TypeFor[I]()) }

func isSigned(k reflect.Kind) bool   { return k >= reflect.Int && k <= reflect.Int64 }
func isUnsigned(k reflect.Kind) bool { return k >= reflect.Uint && k <= reflect.Uintptr }
func isFloat(k reflect.Kind) bool    { return k == reflect.Float32 || k == reflect.Float64 }
