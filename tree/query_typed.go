package tree

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// A typed shape returns an item without the descendants that decoding into a Go type would ignore. Like a whole
// value, it follows no link and depends on one record alone. It finds its inner shapes in the plan of the type, so
// its size does not depend on the type, which may be recursive. It occurs only inside a map.
//
// The query language has no such shape, and cannot get one without a feature level. The text and JSON of a query
// therefore contain the closest ordinary shape; see portable.

// typedShape returns the shape for an item that is decoded into the type, or nil if decoding can ignore none of it.
func (p *typePlan) typedShape() *shape {
	p = p.pointee()
	for inner, n := p, 0; inner != nil && inner.marshal != asValue && inner.marshal != asTime && n < maxRecursion; inner, n = inner.elem, n+1 {
		if inner.kind == reflect.Struct || inner.kind == reflect.Array && !inner.hasMethods() {
			return &p.shape
		}
	}
	return nil
}

// copies reports whether s returns an item as it is stored, whole or in part, and so follows no link.
func (s *shape) copies() bool { return s == nil || s.form == formTyped }

// typedKind returns the kind of the result of the typed shape s for an array or object.
func (s *shape) typedKind(stored Kind) Kind {
	switch {
	case s.onlyLeaves:
		return Object
	case s.plan.kind == reflect.Slice: // decoding closes the gaps that removed elements have left
		return Array
	case s.plan.kind == reflect.Array: // the elements keep their positions
		return stored
	}
	return Object
}

// typedKey returns the shape of the child with the given key, and false if the type of s ignores that child.
func (s *shape) typedKey(key string) (inner *shape, read bool) {
	switch p := s.plan; p.kind {
	case reflect.Struct:
		member := p.memberPlan(key)
		if member == nil {
			return nil, false
		}
		return member.typedShape(), true
	case reflect.Array:
		i, ok := parseIndex(key)
		if !ok || i >= p.typ.Len() {
			return nil, false
		}
	}
	return s.plan.elem.typedShape(), true
}

// typedItem is like typedKey, but also observes onlyLeaves.
func (s *shape) typedItem(key string, child Item) (inner *shape, returned bool) {
	if s.onlyLeaves && !child.IsLeaf() {
		return nil, false
	}
	return s.typedKey(key)
}

// typedChild returns child and its shape, or nil if child is nil or the typed shape s omits it.
func (s *shape) typedChild(child *record) (*shape, *record) {
	if child == nil {
		return nil, nil
	}
	inner, returned := s.typedItem(child.key, Item{rec: child})
	if !returned {
		return nil, nil
	}
	return inner, child
}

// closesGaps reports whether the typed shape s makes a list of all children, whatever their keys.
func (s *shape) closesGaps() bool { return s.typedKind(Object) == Array }

// typedValue returns the result for i of s, which is typed or nil.
func (s *shape) typedValue(i Item) Value {
	if s == nil || i.IsLeaf() {
		return i.Value()
	}
	if s.isMarshaled() {
		return s.marshaledValue(i)
	}
	capacity := i.Len()
	switch { // the result must not keep room for the children that the type omits
	case s.onlyLeaves:
		capacity = 0
	case s.plan.kind == reflect.Struct:
		capacity = min(capacity, len(s.plan.fields))
	case s.plan.kind == reflect.Array:
		capacity = min(capacity, s.plan.typ.Len())
	}
	if s.typedKind(i.Kind()) == Array {
		elements := make([]Value, 0, capacity)
		for key, child := range i.Children() {
			inner, returned := s.typedItem(key, child)
			if returned {
				elements = append(elements, inner.typedValue(child))
			}
		}
		return arrayOf(fitted(elements))
	}
	members := make([]member, 0, capacity)
	for key, child := range i.Children() {
		inner, returned := s.typedItem(key, child)
		if returned {
			members = append(members, member{key, inner.typedValue(child)})
		}
	}
	return objectOf(fitted(members))
}

// fitted returns list without spare room, which a Value would keep although its memory estimate cannot see it.
func fitted[T any](list []T) []T {
	if len(list) == cap(list) {
		return list
	}
	return append([]T(nil), list...)
}

// typed writes what s.typedValue would return.
func (w *jsonWriter) typed(s *shape, i Item) {
	if s == nil || i.IsLeaf() {
		w.item(i)
		return
	}
	if s.isMarshaled() {
		w.value(s.marshaledValue(i))
		return
	}
	list := w.open(s.typedKind(i.Kind()))
	for key, child := range i.Children() {
		inner, returned := s.typedItem(key, child)
		if !returned {
			continue
		}
		if !list.next(key) {
			break
		}
		w.typed(inner, child)
	}
	list.close()
}

// sameTyped implements samePlain for a typed shape and two arrays or objects.
func sameTyped(s *shape, a, b *record) bool {
	if s.isMarshaled() {
		return samePlain(nil, a, b) || evalShape(s, a).Equal(evalShape(s, b))
	}
	if s.closesGaps() {
		return samePlainArray(s.plan.elem.typedShape(), a, b)
	}
	return s.typedKind(a.kind()) == s.typedKind(b.kind()) && pairs(a, b, func(x, y *record) bool {
		was, x := s.typedChild(x)
		is, y := s.typedChild(y)
		return samePlain(cmp.Or(was, is), x, y)
	})
}

// patchTyped implements patch for a typed shape and two arrays or objects.
func patchTyped(s *shape, was Value, a, b *record) Value {
	switch {
	case s.isMarshaled():
		return evalShape(s, b)
	case s.closesGaps():
		each := s.plan.elem.typedShape()
		return patchElements(was, a, b, func(was Value, x, y *record) Value { return patchChild(each, was, x, y) })
	case s.plan.kind == reflect.Array: // its type bounds the length
		return evalShape(s, b)
	}
	return patchMembers(was, a, b, func(was Value, x, y *record) (Value, bool) {
		inner, y := s.typedChild(y)
		if y == nil {
			return Value{}, false
		}
		return patchChild(inner, was, x, y), true
	})
}

// Untyped returns q without the omissions that a Go type makes in the result of Internals.QueryFor. Its result determines
// that of q unless Internals.Respelled holds, and its JSON form is exact.
func (internals) Untyped(q Query) Query {
	q.shape = q.shape.untyped()
	return q
}

// untyped returns s with whole values in place of its typed shapes, or s itself if it has none.
func (s *shape) untyped() *shape {
	if s.copies() {
		return nil
	}
	each, fields, cloned := s.each.untyped(), s.fields, false
	for i, f := range s.fields {
		inner := f.shape.untyped()
		if inner == f.shape {
			continue
		}
		if !cloned {
			fields, cloned = slices.Clone(fields), true
		}
		fields[i].shape = inner
	}
	spelled := s.selection.hasSpelling()
	if each == s.each && !cloned && !spelled {
		return s
	}
	changed := *s
	if spelled {
		changed.selection = s.selection.spelledFor(nil)
	}
	changed.each, changed.fields = each, fields
	return &changed
}

// QueryKey returns a text that is the same for equal queries in one process. Unlike [Query.String], it tells the Go types
// of Internals.QueryFor apart, and its length does not depend on them.
func (internals) QueryKey(q Query) string {
	untyped := Internals.Untyped(q)
	if untyped.shape == q.shape {
		return q.String()
	}
	return string(q.shape.appendTypes([]byte(untyped.String())))
}

// appendTypes appends a word for each whole value and each typed shape in s.
func (s *shape) appendTypes(dst []byte) []byte {
	if s != nil && s.selection.hasSpelling() {
		dst = fmt.Appendf(dst, " as %p", s.selection.recordType().typ)
	}
	if s != nil && s.selection.isTyped() {
		dst = s.selection.appendViews(dst)
	}
	switch {
	case s == nil:
		return append(dst, " whole"...)
	case s.form == formTyped: // two types can have the same name
		return fmt.Appendf(dst, " %p/%t", s.plan.typ, s.onlyLeaves)
	case s.form == formEach:
		return s.each.appendTypes(dst)
	}
	for _, f := range s.fields {
		dst = f.shape.appendTypes(dst)
	}
	return dst
}

// Limits on a portable shape, which has to fit into a URL and into the nesting of a query.
const (
	maxPortableShapes = 512
	maxPortableDepth  = 16
)

// portable returns the ordinary shape that is closest to the typed shape s. Their results differ only for:
//
//   - a link in place of a struct or of a collection of structs, which an ordinary shape follows;
//   - a key that matches a field in none of its usual spellings, which is omitted;
//   - a Go array that is stored with gaps, which are closed;
//   - a type with a marshal method, or a struct with an embedded map or jsontext.Value, which is whole; and
//   - the levels of a recursive or very large type that exceed the limits, which are whole.
func (s *shape) portable() (best *shape) {
	for depth := 1; depth <= maxPortableDepth; depth++ {
		left := maxPortableShapes
		deeper := s.unrolled(depth, &left)
		if left < 0 && best != nil {
			break
		}
		best = deeper
	}
	return best
}

// unrolled implements portable for the given number of levels. It subtracts the number of shapes from *left,
// and descends no further once that is negative.
func (s *shape) unrolled(depth int, left *int) *shape {
	*left--
	if s == nil || depth == 0 || *left < 0 {
		return nil
	}
	p := s.plan
	switch {
	case p.kind == reflect.Struct && p.rest == nil && !s.isMarshaled():
	case s.onlyLeaves:
		return &shape{form: formLeaves}
	case p.kind == reflect.Struct || s.isMarshaled(): // an ordinary shape cannot name some keys and take unknown ones too
		return nil
	default:
		which := &selection{limit: noLimit, keyed: p.kind == reflect.Map}
		if p.kind == reflect.Array {
			which.limit = p.typ.Len()
		}
		return &shape{form: formEach, selection: which.orNone(), each: p.elem.typedShape().unrolled(depth-1, left)}
	}
	var fields []field
	for _, key := range p.spellings() {
		f := p.fields[p.fieldFor(key)].plan.pointee()
		switch inner := f.typedShape(); {
		case !s.onlyLeaves:
			fields = append(fields, field{key, inner.unrolled(depth-1, left)})
		case f.marshal != byKind || inner == nil && (f.elem == nil || f.isBytes()):
			fields = append(fields, field{key, nil})
		}
	}
	if fields == nil { // a shape without fields would select all leaves
		return &shape{form: formEach, selection: &selection{keyed: true, limit: 0}}
	}
	return &shape{form: formFields, fields: fields}
}

// spellings returns the sorted keys under which the fields of a struct are usually stored: their names,
// and the forms in another case that a changed tag or a writer in another language gives them.
func (p *typePlan) spellings() (keys []string) {
	for _, f := range p.fields {
		for _, key := range []string{f.name, strings.ToLower(f.name), strings.ToLower(f.name[:1]) + f.name[1:], p.typ.FieldByIndex(f.index).Name} {
			if strings.EqualFold(key, f.name) && p.fieldFor(key) >= 0 && checkKey(key) == nil {
				keys = append(keys, key)
			}
		}
	}
	slices.SortFunc(keys, CompareKeys)
	return slices.Compact(keys)
}
