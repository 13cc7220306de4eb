package codec

import (
	"reflect"
	"slices"
	"sync"
)

// Clone returns value with copies of the maps, slices and pointers that a write would store. Unlike [Copy], it calls
// no method and cannot fail. Unexported fields and those with the tag json:"-" are shared.
//
// An opaque struct, such as a big.Int, keeps its stored content in unexported fields, so its maps and slices are
// copied too. Its pointers are shared, because they can be its identity, as in a time.Time or a netip.Addr.
func Clone[T any](value T) T {
	new(cloner).detach(reflect.ValueOf(&value).Elem(), false)
	return value
}

// NeedsClone reports whether [Clone] can do more for the type than an assignment does.
func NeedsClone(t reflect.Type) bool { return hasReferences(t, false) }

// hasReferences reports whether Clone copies anything in a t. private is set inside an unexported field of an opaque struct.
func hasReferences(t reflect.Type, private bool) bool {
	switch t.Kind() {
	case reflect.Map, reflect.Slice:
		return true
	case reflect.Interface:
		return !private
	case reflect.Pointer: // one to something that is not stored, such as a logger, is a handle
		return !private && (t.Elem().Kind() != reflect.Struct || hasForm(t.Elem()))
	case reflect.Array:
		return hasReferences(t.Elem(), private)
	case reflect.Struct:
		return len(clonedFields(t, private)) > 0
	}
	return false
}

// structForms maps a reflect.Type to the result of hasForm.
var structForms sync.Map

// hasForm reports whether anything of the struct t is stored.
func hasForm(t reflect.Type) bool {
	stored, known := structForms.Load(t)
	if !known {
		stored = hasStoredFields(t) || isOpaque(t)
		structForms.Store(t, stored)
	}
	return stored.(bool)
}

// clonedField is a field in which Clone copies something.
type clonedField struct {
	index   int
	private bool
}

type clonedStruct struct {
	typ     reflect.Type
	private bool
}

// clonedStructs maps a clonedStruct to the result of clonedFields.
var clonedStructs sync.Map

func clonedFields(t reflect.Type, private bool) []clonedField {
	known, ok := clonedStructs.Load(clonedStruct{t, private})
	if ok {
		return known.([]clonedField)
	}
	var fields []clonedField
	opaque := isOpaque(t)
	for i := range t.NumField() {
		field := t.Field(i)
		inPrivate := private || opaque && !field.IsExported()
		copied := isStored(field) || inPrivate && !isExcluded(field)
		if copied && hasReferences(field.Type, inPrivate) {
			fields = append(fields, clonedField{i, inPrivate})
		}
	}
	clonedStructs.Store(clonedStruct{t, private}, fields)
	return fields
}

// maxCloneDepth is beyond the depth of any value that can be stored.
const maxCloneDepth = 10_000

// cloner is the state of one call of Clone.
type cloner struct {
	depth int
	// cyclic ends the copying of a value that contains itself.
	cyclic bool
}

// detach replaces the references in v, which is settable, with copies.
func (c *cloner) detach(v reflect.Value, private bool) {
	c.cyclic = c.cyclic || c.depth > maxCloneDepth
	if c.cyclic || !hasReferences(v.Type(), private) {
		return
	}
	c.depth++
	defer func() { c.depth-- }()
	switch kind := v.Kind(); {
	case kind == reflect.Struct:
		for _, field := range clonedFields(v.Type(), private) {
			c.detach(settableField(v, field.index), field.private)
		}
	case kind == reflect.Array:
		c.detachElements(v, private)
	case v.IsNil():
	case kind == reflect.Slice:
		copied := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(copied, v)
		c.detachElements(copied, private)
		v.Set(copied)
	case kind == reflect.Map:
		copied := reflect.MakeMapWithSize(v.Type(), v.Len())
		key, element := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
		deep := hasReferences(element.Type(), private)
		for entries := v.MapRange(); entries.Next(); {
			key.SetIterKey(entries)
			element.SetIterValue(entries)
			if deep {
				c.detach(element, private)
			}
			copied.SetMapIndex(key, element)
		}
		v.Set(copied)
	default:
		content := settable(v.Elem())
		c.detach(content, private)
		if kind == reflect.Pointer {
			content = content.Addr()
		}
		v.Set(content)
	}
}

func (c *cloner) detachElements(list reflect.Value, private bool) {
	if !hasReferences(list.Type().Elem(), private) {
		return
	}
	for i := range list.Len() {
		c.detach(list.Index(i), private)
	}
}

// settable returns a shallow copy of v.
func settable(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	return copied
}

// settableField returns a field of the addressable struct v, in a form that can be set even if the field is unexported.
func settableField(v reflect.Value, index int) reflect.Value {
	field := v.Field(index)
	if field.CanSet() {
		return field
	}
	return reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
}

func isExcluded(field reflect.StructField) bool { return field.Tag.Get("json") == "-" }

// embeddedStruct returns the struct that the field embeds, directly or through a pointer, or else nil.
func embeddedStruct(field reflect.StructField) reflect.Type {
	t := field.Type
	if t.Kind() == reflect.Pointer {
		t = t.Elem()
	}
	if !field.Anonymous || t.Kind() != reflect.Struct {
		return nil
	}
	return t
}

// isStored reports whether the field, or the fields that it promotes, can be stored without a marshal method.
func isStored(field reflect.StructField) bool {
	return !isExcluded(field) && (field.IsExported() || embeddedStruct(field) != nil)
}

// hasStoredFields reports whether the struct t has such a field, perhaps a promoted one. outer has the structs that embed t.
func hasStoredFields(t reflect.Type, outer ...reflect.Type) bool {
	if slices.Contains(outer, t) {
		return false
	}
	for field := range t.Fields() {
		inner := embeddedStruct(field)
		if isStored(field) && (inner == nil || hasStoredFields(inner, append(outer, t)...)) {
			return true
		}
	}
	return false
}

// isOpaque reports whether only marshal methods give the struct t a stored form.
func isOpaque(t reflect.Type) bool { return !hasStoredFields(t) && (marshals(t) || HasJSONMethod(t)) }
