package tree

import (
	"reflect"
	"slices"
)

// FieldsOf returns the keys that the struct t, or the struct to which t points, declares, in the order of [CompareKeys].
// It returns none for a type with a marshal method. plain reports that t reads and writes no other key: it is a struct
// without a marshal or unmarshal method, and embeds neither [Unknown] nor a map. The caller must not modify names.
func (internals) FieldsOf(t reflect.Type) (names []string, plain bool) {
	p := planOf(t).pointee()
	if p.kind != reflect.Struct || p.marshal != byKind {
		return nil, false
	}
	return p.names, p.unmarshal == byKind && p.unknown == nil && p.rest == nil
}

// declaredNames returns the keys of the fields of a struct. They include the former ones, because decoding examines those.
func (p *typePlan) declaredNames() (names []string) {
	for _, f := range slices.Concat(p.fields, p.former) {
		names = append(names, f.name)
	}
	slices.SortFunc(names, CompareKeys)
	return slices.Compact(names)
}
