package tree

import (
	"fmt"
	"reflect"
	"slices"
)

// unstoredField is a field of a struct of which nothing is stored. That struct is lost whole unless all such fields are zero.
type unstoredField struct {
	index []int        // as for reflect.Value.FieldByIndex
	of    reflect.Type // the struct, which may be embedded
}

// unstoredFields returns the unstored fields of t and of its exported embedded structs. An unexported field beside a
// stored one is not among them, because it is Go's usual way to keep a field out of the stored form.
func unstoredFields(t reflect.Type, stored []fieldPlan) (unstored []unstoredField) {
	var visit func(parents []reflect.Type, at []int, exported bool, lost reflect.Type)
	visit = func(parents []reflect.Type, at []int, exported bool, lost reflect.Type) {
		t := parents[len(parents)-1]
		isBelow := func(f fieldPlan) bool { return len(f.index) >= len(at) && slices.Equal(f.index[:len(at)], at) }
		if lost == nil && exported && !slices.ContainsFunc(stored, isBelow) {
			lost = t
		}
		for i := range t.NumField() {
			field, index := t.Field(i), append(slices.Clone(at), i)
			inner := field.Type
			if inner.Kind() == reflect.Pointer {
				inner = inner.Elem()
			}
			embedded := field.Anonymous || field.IsExported() && parseField(field, inner.Kind()).embed
			switch {
			case field.Tag.Get("json") == "-" || field.Name == "_" || isLock(t) || isLock(inner) || isProtobufState(t, field):
			case embedded && inner == reflect.TypeFor[Unknown](): // stored with its parent
			case slices.ContainsFunc(stored, func(f fieldPlan) bool { return slices.Equal(f.index, index) }):
			case embedded && inner.Kind() == reflect.Struct && !slices.Contains(parents, inner):
				visit(append(slices.Clone(parents), inner), index, field.IsExported(), lost)
			case lost != nil && (!field.IsExported() || len(stored) == 0): // an outer field may hide an exported one on purpose
				unstored = append(unstored, unstoredField{index, lost})
			}
		}
	}
	visit([]reflect.Type{t}, nil, true, nil)
	return unstored
}

// isLock reports whether t only synchronizes goroutines. A program may hold a lock while it stores a value.
func isLock(t reflect.Type) bool { return t.PkgPath() == "sync" && t.Name() != "Map" }

// protobufState has the names of the fields that protoc-gen-go adds to every message.
var protobufState = []string{"state", "sizeCache", "unknownFields"}

// isProtobufState reports whether field is part of the bookkeeping in the generated message t. Sending or receiving a
// message sets such fields, and generated code cannot be tagged.
func isProtobufState(t reflect.Type, field reflect.StructField) bool {
	return slices.Contains(protobufState, field.Name) && !slices.ContainsFunc(protobufState, func(name string) bool {
		_, found := t.FieldByName(name)
		return !found
	})
}

// checkUnstored fails if the struct v, or a struct that it embeds, would be lost whole.
func (p *typePlan) checkUnstored(v reflect.Value) error {
	for _, f := range p.unstored {
		field, err := v.FieldByIndexErr(f.index)
		if err == nil && !field.IsZero() { // the error means that an embedded pointer is nil
			return lostContentError{fmt.Errorf(`%v has no exported field or marshal method to store, so its content would be lost; `+
				`use a named field of a type with marshal methods, or tag the field with json:"-": %w`, f.of, ErrInvalid)}
		}
	}
	return nil
}

// lostContentError is the error of checkUnstored.
type lostContentError struct{ error }

func (e lostContentError) Unwrap() error { return e.error }

// LosesContent lets gstate's other packages recognize the error, because encoding/json would lose the content too.
func (lostContentError) LosesContent() {}
