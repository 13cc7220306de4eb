package tree

import (
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"reflect"
	"strconv"
	"strings"
	"unsafe"
)

// Decode stores v in dst, which must be a non-nil pointer, by the rules of
// encoding/json. It reverses [ValueOf]. What it stores shares nothing mutable with
// v. In addition to those rules:
//
//   - A Bytes value decodes into a []byte, and a Link into a string or a [Path].
//   - An Object whose keys are all indexes, which is what remains of an array after
//     the removal of an element, decodes into a slice without gaps. In a Go array
//     the elements keep their positions.
//   - A string such as "30m" decodes into a time.Duration, in the syntax of time.ParseDuration.
//     A number counts nanoseconds, and is the form that ValueOf produces.
//   - A destination of type Value receives the value itself.
//   - A struct that embeds [Unknown] keeps there the members for which it has no field.
//   - If dst is a *any, it receives the result of [Value.Any]. In nested values of
//     type any, numbers become json.Number, so they lose no digits, and Bytes and
//     Link values become strings. An UnmarshalJSON or UnmarshalJSONFrom method also sees
//     them as strings, and the decoder of the latter makes json.Number too.
//   - A jsontext.Value with the option "embed" is replaced, not extended, by the members for which
//     its struct has no field.
//   - An object under the Go name of a field with the option "embed" does not fit, unless it is
//     empty. Releases up to v0.11.0 stored such a field there.
//
// Decode stores as much as it can and returns the first error. Below the top level,
// that is a [*PathError] with the position within v. The error wraps a
// *json.UnmarshalTypeError if a value does not fit its destination, the error of an
// unmarshal method, or [ErrInvalid] for NaN or an infinity.
func (v Value) Decode(dst any) error { return valueSource(v).decodeInto(dst) }

// Decode is like i.Value().Decode(dst), but faster, because it does not build the
// value.
func (i Item) Decode(dst any) error { return itemSource(i).decodeInto(dst) }

func (s *source) decodeInto(dst any) error {
	v := reflect.ValueOf(dst)
	if v.Kind() != reflect.Pointer || v.IsNil() {
		return fmt.Errorf("decode value into %T: %w", dst, &json.InvalidUnmarshalError{Type: reflect.TypeOf(dst)})
	}
	if dst, ok := dst.(*any); ok {
		*dst = s.content().Any()
		return nil
	}
	return s.decode(planOf(v.Type()).elem, v.Elem(), 0)
}

// mismatchError means that a value does not fit its destination.
type mismatchError struct{ cause json.UnmarshalTypeError }

func (e *mismatchError) Error() string {
	return fmt.Sprintf("cannot decode %s into %v", e.cause.Value, e.cause.Type)
}

func (e *mismatchError) Unwrap() error { return &e.cause }

func (s *source) mismatch(p *typePlan) error {
	found := s.kind.String()
	if kind := s.kind; kind == Int || kind == Float {
		found += " " + s.value.String()
	}
	return &mismatchError{json.UnmarshalTypeError{Value: found, Type: p.typ}}
}

// firstError returns first if it is set, and otherwise err as the error of the child key.
func firstError(first error, key string, err error) error {
	if first != nil {
		return first
	}
	return errNested("decode", key, err)
}

// decode stores s in v, which is addressable and has the plan p. depth counts the callers.
func (s *source) decode(p *typePlan, v reflect.Value, depth int) error {
	if depth > maxRecursion {
		return errTooDeep
	}
	kind := s.kind
	if kind == Float {
		if err := checkFloat(s.value.Float()); err != nil {
			return err
		}
	}
	if p.unmarshal != byKind && v.CanInterface() {
		if handled, err := s.decodeCustom(p, v); handled {
			return err
		}
	}
	switch p.kind {
	case reflect.Pointer, reflect.Interface:
		return s.decodeIndirect(p, v, depth)
	case reflect.Struct:
		if kind == Object {
			return s.decodeStruct(p, v, depth)
		}
	case reflect.Map:
		if kind == Object {
			return s.decodeMap(p, v, depth)
		}
	case reflect.Slice, reflect.Array:
		if kind == Array || kind == Object {
			return s.decodeList(p, v, depth)
		}
		if kind != Null && p.kind == reflect.Slice && p.elem.kind == reflect.Uint8 {
			return s.decodeBytes(p, v)
		}
	default:
		if s.value.setScalar(kind, v) {
			return nil
		}
		if kind == String && p.duration {
			return decodeDuration(s.value.Str(), v)
		}
	}
	if kind != Null {
		return s.mismatch(p)
	}
	if p.kind == reflect.Map || p.kind == reflect.Slice {
		v.SetZero()
	}
	return nil
}

// setScalar stores v, which has the given kind, in a bool, number or string. It returns false if v
// does not fit.
func (v *Value) setScalar(kind Kind, dst reflect.Value) bool {
	switch to := dst.Kind(); {
	case to == reflect.String:
		text, ok := v.plainText()
		if ok {
			dst.SetString(text)
		}
		return ok
	case to == reflect.Bool && kind == Bool:
		dst.SetBool(v.num == 1)
		return true
	case isFloat(to) && (kind == Int || kind == Float):
		f := v.Float()
		if kind == Int {
			f = float64(v.Int())
		}
		if checkFloat(f) != nil {
			return false
		}
		if to == reflect.Float32 && (kind == Int || float64(float32(f)) != f) {
			// Rounding the decimal form avoids the error of rounding twice.
			var err error
			if f, err = strconv.ParseFloat(v.String(), 32); err != nil {
				return false
			}
		}
		dst.SetFloat(f)
		return true
	case kind == Int:
		return setInteger(dst, int64(v.num))
	case kind == Float && (isSigned(to) || isUnsigned(to)):
		// As with encoding/json, a whole number from a float field can be read into an integer field.
		return parseInteger(dst, strconv.FormatFloat(v.Float(), 'f', -1, 64))
	case kind == String && isUnsigned(to): // see unsignedValue
		u, err := strconv.ParseUint(v.Str(), 10, 64)
		return err == nil && u > math.MaxInt64 && parseInteger(dst, v.Str())
	}
	return false
}

// setInteger stores i in dst and returns true, if dst is an integer that can hold it.
func setInteger(dst reflect.Value, i int64) bool {
	switch {
	case dst.CanInt() && !dst.OverflowInt(i):
		dst.SetInt(i)
	case dst.CanUint() && i >= 0 && !dst.OverflowUint(uint64(i)):
		dst.SetUint(uint64(i))
	default:
		return false
	}
	return true
}

// parseInteger is like setInteger, for a decimal number.
func parseInteger(dst reflect.Value, text string) bool {
	if !dst.CanUint() {
		i, err := strconv.ParseInt(text, 10, 64)
		return err == nil && setInteger(dst, i)
	}
	u, err := strconv.ParseUint(text, 10, 64)
	if err != nil || dst.OverflowUint(u) {
		return false
	}
	dst.SetUint(u)
	return true
}

// plainText returns the string that stands for a String, Bytes or Link value in plain JSON.
func (v *Value) plainText() (string, bool) {
	switch v.ref.(type) {
	case stringData:
		return v.Str(), true
	case bytesData:
		return base64.StdEncoding.EncodeToString(v.Bytes()), true
	case linkData:
		return v.target().String(), true
	}
	return "", false
}

// decodeCustom decodes into a type that determines its own form. It returns false if the rules for
// the type's kind apply instead.
func (s *source) decodeCustom(p *typePlan, v reflect.Value) (handled bool, err error) {
	kind := s.kind
	switch {
	case p.unmarshal == asValue:
		*v.Addr().Interface().(*Value) = s.content()
		return true, nil
	case p.unmarshal == asTime && kind == String:
		// Time.UnmarshalText neither modifies nor retains its argument.
		text := s.value.Str()
		return true, v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText(unsafe.Slice(unsafe.StringData(text), len(text)))
	case p.unmarshal == byJSONMethod, p.unmarshal == asTime, p.unmarshal == asPath && kind < Array:
		w := jsonWriter{plain: true}
		if w.value(s.content()); w.err != nil {
			return true, w.err
		}
		handled, err = unmarshalJSON(w.buf, v.Addr().Interface())
		if handled || kind == Null || !implements[encoding.TextUnmarshaler](v.Addr().Type()) {
			return handled, errUnmarshal(p, err)
		}
	case p.unmarshal == asPath, kind == Null:
		return false, nil
	case p.unmarshal == asNumber && (kind == Int || kind == Float):
		v.SetString(s.value.String())
		return true, nil
	}
	switch text, ok := s.value.plainText(); {
	case ok && p.unmarshal != asNumber:
		return true, errUnmarshal(p, v.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(text)))
	case ok && isNumber(text):
		v.SetString(text)
		return true, nil
	}
	return true, s.mismatch(p)
}

// errUnmarshal wraps the error of an unmarshal method, if there is one.
func errUnmarshal(p *typePlan, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("unmarshal %v: %w", p.typ, err)
}

var errUnexportedPointer = errors.New("cannot set an embedded pointer to an unexported struct")

// decodeIndirect decodes into a pointer or an interface.
func (s *source) decodeIndirect(p *typePlan, v reflect.Value, depth int) error {
	null := s.kind == Null
	if p.kind == reflect.Pointer {
		switch {
		case !v.CanSet() && (null || v.IsNil()):
			return errUnexportedPointer
		case null:
			v.SetZero()
			return nil
		case v.IsNil():
			v.Set(reflect.New(p.elem.typ))
		}
		return s.decode(p.elem, v.Elem(), depth+1)
	}
	switch held := v.Elem(); {
	case held.Kind() == reflect.Pointer && !held.IsNil() && (!null || held.Elem().Kind() == reflect.Pointer):
		return s.decode(planOf(held.Type()).elem, held.Elem(), depth+1)
	case null:
		v.SetZero()
		return nil
	case v.NumMethod() > 0:
		return s.mismatch(p)
	}
	var natural reflect.Type
	switch s.kind {
	case Bool:
		natural = reflect.TypeFor[bool]()
	case Int, Float:
		natural = reflect.TypeFor[json.Number]()
	case Array:
		natural = reflect.TypeFor[[]any]()
	case Object:
		natural = reflect.TypeFor[map[string]any]()
	default:
		natural = reflect.TypeFor[string]()
	}
	content := reflect.New(natural).Elem()
	err := s.decode(planOf(natural), content, depth+1)
	v.Set(content)
	return err
}

func (s *source) decodeBytes(p *typePlan, v reflect.Value) error {
	if s.kind == Bytes {
		v.SetBytes(s.value.Bytes())
		return nil
	}
	text, ok := s.value.plainText()
	if !ok {
		return s.mismatch(p)
	}
	b, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		v.SetBytes(b)
	}
	return err
}

func (s *source) decodeList(p *typePlan, v reflect.Value, depth int) (first error) {
	var children sourceChildren
	children.start(s)
	n, gaps := children.length, s.kind == Object
	if gaps && (n == 0 || !isIndex(children.lastKey())) { // indexes sort before all other keys
		return s.mismatch(p)
	}
	switch {
	case p.kind == reflect.Array && gaps:
		v.SetZero()
	case p.kind == reflect.Array:
		for i := n; i < v.Len(); i++ {
			v.Index(i).SetZero()
		}
	case n == 0:
		v.Set(reflect.MakeSlice(p.typ, 0, 0))
	default:
		v.Grow(max(n-v.Len(), 0))
		v.SetLen(n)
	}
	for i := range n {
		key, child := children.next()
		position, ok := i, true
		if gaps && p.kind == reflect.Array {
			position, ok = parseIndex(key)
		}
		if !ok || position >= v.Len() {
			break
		}
		if err := child.decode(p.elem, v.Index(position), depth+1); err != nil {
			first = firstError(first, cmp.Or(key, indexKey(i)), err)
		}
	}
	return first
}

func (s *source) decodeMap(p *typePlan, v reflect.Value, depth int) (first error) {
	textKeys := p.key.unmarshal != byKind && implements[encoding.TextUnmarshaler](reflect.PointerTo(p.key.typ))
	var children sourceChildren
	children.start(s)
	if children.length > 0 && !textKeys && p.key.kind != reflect.String && !isSigned(p.key.kind) && !isUnsigned(p.key.kind) {
		return s.mismatch(p)
	}
	if v.IsNil() {
		v.Set(reflect.MakeMapWithSize(p.typ, children.length))
	}
	key, element := reflect.New(p.key.typ).Elem(), reflect.New(p.elem.typ).Elem()
	for range children.length {
		name, child := children.next()
		if err := decodeMapKey(name, p.key, key, textKeys); err != nil {
			first = firstError(first, name, err)
			continue
		}
		element.SetZero()
		if err := child.decode(p.elem, element, depth+1); err != nil {
			first = firstError(first, name, err)
		}
		v.SetMapIndex(key, element)
	}
	return first
}

func decodeMapKey(name string, p *typePlan, key reflect.Value, unmarshals bool) error {
	switch {
	case unmarshals:
		key.SetZero()
		return errUnmarshal(p, key.Addr().Interface().(encoding.TextUnmarshaler).UnmarshalText([]byte(name)))
	case p.kind == reflect.String:
		key.SetString(name)
	case parseInteger(key, name):
	case p.duration:
		return decodeDuration(name, key)
	default:
		return &mismatchError{json.UnmarshalTypeError{Value: "key", Type: p.typ}}
	}
	return nil
}

func (s *source) decodeStruct(p *typePlan, v reflect.Value, depth int) (first error) {
	next := 0 // fields and children have the same order, so this field usually matches
	var unknown []member
	var children sourceChildren
	children.start(s)
	for range children.length {
		key, child := children.next()
		at := next
		if at == len(p.fields) || p.fields[at].name != key {
			if p.isFormer(key, child.kind) {
				first = cmp.Or(first, child.checkFormer(p, key))
				continue
			}
			if at = p.fieldFor(key); at < 0 {
				if p.unknown != nil || p.rest != nil {
					unknown = append(unknown, member{key, child.content()})
				}
				continue
			}
		}
		next = at + 1
		if f := &p.fields[at]; !f.plain || child.kind >= Array || !child.value.setScalar(child.kind, v.Field(f.index[0])) {
			if err := child.decodeField(f, v, depth+1); err != nil {
				first = firstError(first, key, err)
			}
		}
	}
	if p.unknown != nil {
		p.decodeUnknown(v, unknown)
	} else if unknown != nil {
		first = cmp.Or(first, valueSource(objectOf(unknown)).decodeField(p.rest, v, depth))
	}
	return first
}

// decodeField stores s in the field f of the struct v, and allocates embedded structs on the way.
func (s *source) decodeField(f *fieldPlan, v reflect.Value, depth int) error {
	for _, i := range f.index {
		if v.Kind() == reflect.Pointer {
			if v.IsNil() {
				if !v.CanSet() {
					return errUnexportedPointer
				}
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
		v = v.Field(i)
	}
	if !f.quoted || s.kind == Null {
		return s.decode(f.plan, v, depth)
	}
	p := f.plan
	if p.kind == reflect.Pointer {
		p = p.elem
	}
	text, ok := s.value.plainText()
	switch {
	case ok && p.unmarshal == byKind && !strings.HasPrefix(text, "+") && parseInteger(v, text):
		return nil
	case ok && json.Unmarshal([]byte(text), v.Addr().Interface()) == nil:
		return nil
	case p.marshal == byJSONMethod || p.marshal == byTextMethod: // these are written without quoting
		return s.decode(f.plan, v, depth)
	case ok && p.duration:
		return s.decode(f.plan, v, depth)
	}
	return fmt.Errorf(`field has the "string" option: %w`, s.mismatch(p))
}
