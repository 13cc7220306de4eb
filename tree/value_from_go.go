package tree

import (
	"cmp"
	"encoding"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strconv"
)

// maxRecursion bounds the recursion through pointers and interfaces, which add no depth to a value.
const maxRecursion = 1000

var errCycle = fmt.Errorf("value contains itself: %w", ErrInvalid)

// goEncoder converts Go values by reflection, following the rules of encoding/json.
type goEncoder struct {
	rules    rules
	pointers int          // how many pointers are being followed
	unwound  map[any]bool // pointers above a value that was too deep; a repeated one is a cycle
}

// encode converts v, which has the plan p and is nested depth levels deep.
func (e *goEncoder) encode(p *typePlan, v reflect.Value, depth int) (Value, error) {
	if depth > MaxDepth {
		return Value{}, errTooDeep
	}
	if p.marshal != byKind && v.CanInterface() {
		value, handled, err := e.custom(p, v, depth)
		if handled {
			return value, err
		}
	}
	return e.encodeKind(p, v, depth)
}

// encodeKind is like encode, but ignores the marshal methods of v itself.
func (e *goEncoder) encodeKind(p *typePlan, v reflect.Value, depth int) (Value, error) {
	switch p.kind {
	case reflect.Bool:
		return BoolValue(v.Bool()), nil
	case reflect.Int, reflect.Int8, reflect.Int16, reflect.Int32, reflect.Int64:
		return IntValue(v.Int()), nil
	case reflect.Uint, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64, reflect.Uintptr:
		return unsignedValue(v.Uint()), nil
	case reflect.Float32:
		// The shortest decimal form stores float32(0.1) as 0.1, not as 0.10000000149011612.
		f, _ := strconv.ParseFloat(strconv.FormatFloat(v.Float(), 'g', -1, 32), 64)
		return FloatValue(f), checkFloat(f)
	case reflect.Float64:
		return FloatValue(v.Float()), checkFloat(v.Float())
	case reflect.String:
		return StringValue(v.String()), checkText(v.String())
	case reflect.Struct:
		return e.structure(p, v, depth)
	case reflect.Map:
		return e.mapping(p, v, depth)
	case reflect.Slice, reflect.Array:
		return e.list(p, v, depth)
	case reflect.Pointer:
		return e.pointer(p, v, depth)
	case reflect.Interface:
		if v.IsNil() {
			return Value{}, nil
		}
		return e.encode(planOf(v.Elem().Type()), v.Elem(), depth)
	}
	return Value{}, errUnsupported(p)
}

func errUnsupported(p *typePlan) error {
	return fmt.Errorf("%w: %w", &json.UnsupportedTypeError{Type: p.typ}, ErrInvalid)
}

// custom converts a value whose type determines its own form. It returns false if the rules for the type's kind apply instead.
func (e *goEncoder) custom(p *typePlan, v reflect.Value, depth int) (value Value, handled bool, err error) {
	switch p.marshal {
	case asValue:
		value, _ = reflect.TypeAssert[Value](v)
		return value, true, e.rules.validate(value, MaxDepth-depth)
	case asNumber:
		value, err = e.rules.number(cmp.Or(v.String(), "0"))
		return value, true, err
	}
	target := v
	if v.CanAddr() || p.byPointer {
		target = addressOf(v)
	}
	if p.marshal == asTime {
		value, err = timeValue(p, target)
		return value, true, err
	}
	receiver := target.Interface()
	text, isJSON, err := marshalJSON(receiver)
	handled = isJSON
	if !isJSON {
		text, handled, err = marshalText(receiver)
	}
	switch {
	case !handled || err != nil:
		return Value{}, handled, errMarshal(p, err)
	case isJSON:
		value, err = e.marshaled(p, v, text, depth)
		return value, true, err
	}
	s := string(text)
	return StringValue(s), true, checkText(s)
}

// marshaled converts the result of a JSON method of v, which has the plan p.
func (e *goEncoder) marshaled(p *typePlan, v reflect.Value, text []byte, depth int) (Value, error) {
	if isNumber(string(text)) { // such as a big.Int; a position in this text would mean nothing
		number, err := e.rules.number(string(text))
		if err != nil {
			return Value{}, fmt.Errorf("marshal %v: a number must fit in an int64 (-2^63 to 2^63-1) or a float64, or be stored as a string: %w", p.typ, err)
		}
		return number, nil
	}
	value, err := e.rules.parseJSON(text, depth)
	if errors.Is(err, errLinkForm) {
		// The text does not show whether a Value or a request's body has spelled a link, but the fields of v do.
		withLinks := e.rules
		withLinks.noLinks = false
		linked, textErr := withLinks.parseJSON(text, depth)
		fields, fieldsErr := e.encodeKind(p, v, depth)
		if textErr == nil && fieldsErr == nil && linked.hasOnlyLinksOf(fields) {
			return linked, nil
		}
	}
	if err != nil {
		return Value{}, fmt.Errorf("JSON of %v: %w", p.typ, err)
	}
	return value, nil
}

// hasOnlyLinksOf reports whether other has each link of v in the same position.
func (v Value) hasOnlyLinksOf(other Value) bool {
	for i, element := range v.elements() {
		counterpart, _ := other.Get(indexKey(i))
		if !element.hasOnlyLinksOf(counterpart) {
			return false
		}
	}
	for _, m := range v.members() {
		counterpart, _ := other.Get(m.key)
		if !m.value.hasOnlyLinksOf(counterpart) {
			return false
		}
	}
	return v.Kind() != Link || v.Equal(other)
}

// timeValue converts a time.Time or a pointer to one.
func timeValue(p *typePlan, v reflect.Value) (Value, error) {
	if _, offset := v.Interface().(interface{ Zone() (string, int) }).Zone(); offset%60 != 0 {
		v = v.MethodByName("UTC").Call(nil)[0] // RFC 3339 would drop the offset's seconds and so change the instant
	}
	text, err := v.Interface().(encoding.TextMarshaler).MarshalText()
	return StringValue(string(text)), errMarshal(p, err)
}

// errMarshal wraps the error of a marshal method, if there is one.
func errMarshal(p *typePlan, err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("marshal %v: %w: %w", p.typ, ErrInvalid, err)
}

func (e *goEncoder) pointer(p *typePlan, v reflect.Value, depth int) (Value, error) {
	if v.IsNil() {
		return Value{}, nil
	}
	if e.pointers >= maxRecursion {
		return Value{}, errTooDeep
	}
	e.pointers++
	value, err := e.encode(p.elem, v.Elem(), depth)
	e.pointers--
	// Looking for a cycle only after the depth limit was hit costs valid values nothing.
	if err != nil && errors.Is(err, errTooDeep) && v.CanInterface() {
		if e.unwound[v.Interface()] {
			return Value{}, errCycle
		}
		if e.unwound == nil {
			e.unwound = map[any]bool{}
		}
		e.unwound[v.Interface()] = true
	}
	return value, err
}

func (e *goEncoder) structure(p *typePlan, v reflect.Value, depth int) (Value, error) {
	err := p.checkUnstored(v)
	if err != nil {
		return Value{}, err
	}
	unknown, err := p.unknownMembers(v, depth)
	if p.rest != nil {
		unknown, err = e.restMembers(p, v, depth)
	}
	if err != nil {
		return Value{}, err
	}
	members := make([]member, 0, len(p.fields)+len(unknown))
	for i := range p.fields {
		f := &p.fields[i]
		field, err := v.FieldByIndexErr(f.index)
		if err != nil { // an embedded pointer is nil
			continue
		}
		if f.omits(field) {
			if e.rules.full && !f.badName {
				if value, ok := e.emptyField(f, field, depth+1); ok && f.readsAsOmitted(p, value) {
					members = append(members, member{f.name, value})
				}
			}
			continue
		}
		value, err := e.field(f, field, depth+1)
		if err == nil && f.badName {
			err = e.rules.checkKey(f.name)
		}
		if err != nil {
			return Value{}, errNested("convert", f.name, err)
		}
		members = append(members, member{f.name, value})
	}
	return objectOf(mergedMembers(members, unknown)), nil
}

// field converts v, the value of the field f.
func (e *goEncoder) field(f *fieldPlan, v reflect.Value, depth int) (Value, error) {
	if !f.quoted {
		return e.encode(f.plan, v, depth)
	}
	inner := *e
	if f.plan.pointee().marshal == asNumber {
		inner.rules.exact = false // the string keeps all digits
	}
	value, err := inner.encode(f.plan, v, depth)
	if err != nil {
		return Value{}, err
	}
	return quoteField(f.plan, v, value)
}

// emptyField is like field, for an empty value that the program has not asked to convert. A marshal method
// need not expect that value, so it may fail or panic. The result is then null and false.
func (e goEncoder) emptyField(f *fieldPlan, v reflect.Value, depth int) (_ Value, ok bool) {
	defer func() { _ = recover() }()
	if value, err := e.field(f, v, depth); err == nil {
		return value, true
	}
	return Value{}, false
}

// readsAsOmitted reports whether value decodes, in a struct with the plan parent, to a field that f omits.
func (f *fieldPlan) readsAsOmitted(parent *typePlan, value Value) bool {
	v := reflect.New(parent.typ).Elem()
	return valueSource(value).decodeField(f, v, 0) == nil && f.omits(v.FieldByIndex(f.index))
}

// quoteField applies the "string" option to the field v, whose unquoted form is value.
func quoteField(p *typePlan, v reflect.Value, value Value) (Value, error) {
	if p.kind == reflect.Pointer {
		p, v = p.elem, v.Elem()
	}
	switch {
	case !v.IsValid() || p.marshal == byJSONMethod || p.marshal == byTextMethod:
		return value, nil
	case isSigned(p.kind):
		return StringValue(strconv.FormatInt(v.Int(), 10)), nil
	case isUnsigned(p.kind):
		return StringValue(strconv.FormatUint(v.Uint(), 10)), nil
	}
	text, err := json.Marshal(v.Interface())
	if err != nil {
		return Value{}, errMarshal(p, err)
	}
	return StringValue(string(text)), checkLeafSize(len(text))
}

func (e *goEncoder) list(p *typePlan, v reflect.Value, depth int) (Value, error) {
	if p.kind == reflect.Slice {
		if v.IsNil() {
			return Value{}, nil
		}
		if p.elem.kind == reflect.Uint8 && p.elem.marshal == byKind {
			if base64.StdEncoding.EncodedLen(v.Len()) <= MaxValueBytes {
				return StringValue(base64.StdEncoding.EncodeToString(v.Bytes())), nil
			}
			if err := checkLeafSize(v.Len()); err != nil {
				return Value{}, err
			}
			return BytesValue(v.Bytes()), nil // the limit counts decoded bytes
		}
	}
	elements := make([]Value, v.Len())
	for i := range elements {
		var err error
		if elements[i], err = e.encode(p.elem, v.Index(i), depth+1); err != nil {
			return Value{}, errNested("convert", indexKey(i), err)
		}
	}
	return arrayOf(elements), nil
}

// mapping converts a map. It processes keys in sorted order, so that errors are deterministic.
func (e *goEncoder) mapping(p *typePlan, v reflect.Value, depth int) (Value, error) {
	textKeys := p.key.kind != reflect.String && (implements[encoding.TextMarshaler](p.key.typ) || implements[encoding.TextAppender](p.key.typ))
	if !textKeys && p.key.kind != reflect.String && !isSigned(p.key.kind) && !isUnsigned(p.key.kind) {
		return Value{}, errUnsupported(p)
	}
	if v.IsNil() {
		return Value{}, nil
	}
	// Until it is converted, a member's value is its position in values.
	members := make([]member, 0, v.Len())
	values := reflect.MakeSlice(p.values, v.Len(), v.Len())
	key := reflect.New(p.key.typ).Elem()
	for entry := v.MapRange(); entry.Next(); {
		key.SetIterKey(entry)
		name, err := mapKeyText(key, textKeys)
		if err != nil {
			return Value{}, errMarshal(p.key, err)
		}
		values.Index(len(members)).SetIterValue(entry)
		members = append(members, member{name, IntValue(int64(len(members)))})
	}
	sortMembers(members)
	for i, m := range members {
		err := e.rules.checkKey(m.key)
		if i > 0 && members[i-1].key == m.key {
			err = fmt.Errorf("duplicate key %q: %w", m.key, ErrInvalid)
		}
		if err == nil {
			members[i].value, err = e.encode(p.elem, values.Index(int(m.value.num)), depth+1)
		}
		if err != nil {
			return Value{}, errNested("convert", m.key, err)
		}
	}
	return objectOf(members), nil
}

// mapKeyText returns the object key for a map key.
func mapKeyText(key reflect.Value, marshals bool) (string, error) {
	switch kind := key.Kind(); {
	case marshals && (kind == reflect.Pointer || kind == reflect.Interface) && key.IsNil():
		return "", errors.New("map key is nil")
	case marshals:
		text, _, err := marshalText(key.Interface())
		return string(text), err
	case isSigned(kind):
		return strconv.FormatInt(key.Int(), 10), nil
	case isUnsigned(kind):
		return strconv.FormatUint(key.Uint(), 10), nil
	}
	return key.String(), nil
}
