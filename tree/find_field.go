package tree

import (
	"encoding/json"
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"strings"
)

// fieldView makes a stored field compare as the Go value that it decodes to.
type fieldView struct {
	zero Value // the stored form that replaces a missing or null field
	// convert returns what a stored string stands for. It is nil if strings stand for themselves.
	convert func(Value) Value
	order   *typeOrder // nil unless the type has its own order

	// unlessStored fails the search unless a record has the field, with the kindRank kind if that is not 0.
	// If there are no records, it does so only if mistaken is set.
	unlessStored error
	kind         int
	mistaken     bool
}

// ownOrder returns the order of the operand's Go type, or nil if the operand is compared as in a query.
func (o operand) ownOrder() *typeOrder {
	if o.view == nil {
		return nil
	}
	return o.view.order
}

func (f *fieldView) of(stored Value) Value {
	if stored.Kind() == Null {
		stored = f.zero
	}
	if f.convert != nil && stored.Kind() == String {
		return f.convert(stored)
	}
	return stored
}

// typedField is an operand with the Go type that it has in a record.
type typedField struct {
	fieldPlan
	stored    operand
	marshaled *marshaledField // nil unless the field is inside a struct with a MarshalJSON method
}

func untypedField() fieldPlan { return fieldPlan{plan: planOf(reflect.TypeFor[any]())} }

// zeroOf returns the stored form of a field's zero value, or null if it has none.
func zeroOf(f *fieldPlan) Value {
	zero, _ := goEncoder{}.emptyField(f, reflect.New(f.plan.typ).Elem(), 0)
	return zero
}

// fieldOf resolves the text of an operand in the type of a record.
func fieldOf(of *typePlan, text string) (f typedField, err error) {
	if f.stored, err = operandOf(text); err != nil {
		return f, err
	}
	if f.plan = of; f.stored.key {
		f.plan = planOf(reflect.TypeFor[string]())
	}
	for depth, key := range f.stored.path {
		p := f.plan.pointee()
		i, named := p.byName[key]
		if named && p.marshal != byTextMethod && !p.isDynamic() {
			f.stored.spelling = f.stored.spelling.with(of, p, f.stored.path, depth)
		}
		switch plain := p.marshal == byKind; {
		case p.marshal == byJSONMethod && p.kind == reflect.Struct:
			f.enterMarshaled(p, depth)
		case p.isDynamic() || p.marshal == byJSONMethod:
			f.fieldPlan = untypedField()
		case plain && named:
			f.fieldPlan = p.fields[i]
		case plain && p.rest != nil && p.fieldFor(key) < 0 && p.formerField(key) == nil:
			f.fieldPlan = fieldPlan{plan: p.restElement()}
		case plain && (p.kind == reflect.Map || p.isList() && !p.isBytes() && isIndex(key)):
			f.fieldPlan = fieldPlan{plan: p.elem}
		default:
			unknown := fmt.Errorf("%v has no field %q; %s: %w", of.typ, text, p.advice(f.stored.path[:depth], key), ErrInvalid)
			if f.marshaled == nil {
				return f, unknown
			}
			f.fieldPlan, f.marshaled = untypedField(), &marshaledField{unknown: unknown, mistaken: true}
		}
	}
	return f, nil
}

// advice says what to write instead of key, which the type at the given path does not have.
func (p *typePlan) advice(at Path, key string) string {
	if p.marshal != byKind || len(p.fields) == 0 {
		return fmt.Sprintf("%v has no named fields", p.typ)
	}
	names := make([]string, len(p.fields))
	for i, f := range p.fields {
		names[i] = strconv.Quote(operand{path: at.Child(f.name)}.String())
		if strings.EqualFold(key, f.name) || strings.EqualFold(key, p.typ.FieldByIndex(f.index).Name) {
			return "use " + names[i]
		}
	}
	return "use one of " + strings.Join(names, ", ")
}

// isDynamic reports whether the type can hold a value of any kind.
func (p *typePlan) isDynamic() bool {
	return p.kind == reflect.Interface || p.marshal == asValue || p.typ == reflect.TypeFor[json.RawMessage]()
}

// isBytes reports whether the type is stored in base64.
func (p *typePlan) isBytes() bool {
	return p.kind == reflect.Slice && p.marshal == byKind && p.elem.kind == reflect.Uint8 && p.elem.marshal == byKind
}

func (p *typePlan) isNumeric() bool { return isSigned(p.kind) || isUnsigned(p.kind) || isFloat(p.kind) }

func (p *typePlan) isScalar() bool {
	return p.isNumeric() || p.kind == reflect.Bool || p.kind == reflect.String
}

func (f typedField) errorf(format string, args ...any) error {
	return fmt.Errorf("field %q has the type %v, %w: %w", f.stored, f.plan.typ, fmt.Errorf(format, args...), ErrInvalid)
}

// operand returns the operand that reads an absent field as zero.
func (f typedField) operand(convert bool) operand {
	o := f.stored
	o.view = &fieldView{zero: zeroOf(&f.fieldPlan)}
	if m := f.marshaled; m != nil && m.mistaken {
		o.view.unlessStored, o.view.mistaken = m.unknown, true
	} else if m != nil && m.absent.Kind() != Null {
		o.view.zero = m.absent
	}
	if convert {
		o.view.convert = f.underlying
		if f.plan.isBytes() {
			o.view.zero = StringValue("") // nil sorts as empty
		}
	}
	return o
}

// ordered returns the operand for sorting and for inequalities.
func (f typedField) ordered() (operand, error) {
	p := f.plan.pointee()
	if p.marshal == byKind && !p.isScalar() && !p.isBytes() && !p.isDynamic() {
		return operand{}, f.errorf("which has no order; name a field inside it")
	}
	o := f.operand(f.quoted || p.duration || p.isBytes() || p.isNumeric() && p.unmarshal != byKind)
	o.view.order = f.sortOrder()
	if o.view.order == nil && f.hasCustomForm() {
		return operand{}, f.errorf("%w; give it the method Compare(%s) int, or use another field", errNoComparison, p.typ.Name())
	}
	return o, f.checkOrder()
}

// underlying returns the scalar or the bytes that a stored string decodes to, or else the string.
func (f typedField) underlying(stored Value) Value {
	p := f.plan.pointee()
	v := reflect.New(p.typ).Elem()
	if valueSource(stored).decodeField(&fieldPlan{plan: p, quoted: f.quoted}, v, 0) != nil {
		return stored
	}
	if p.isBytes() {
		return BytesValue(v.Bytes())
	}
	if p.marshal != asNumber {
		p = &typePlan{typ: p.typ, kind: p.kind} // without its methods
	}
	if value, err := new(goEncoder).encode(p, v, 0); err == nil {
		return value
	}
	return stored
}

// condition returns the test of the field by a method of Operand.
func (f typedField) condition(operator string, given []any) (condition, error) {
	switch p := f.plan.pointee(); operator {
	case "exists":
		f.stored = f.operand(false)
		f.stored.view.zero = Value{}
		if given[0] == true {
			return f.test(f.stored, "!=", Value{})
		}
		return f.test(f.stored, "=", Value{})
	case "prefix":
		o := f.operand(f.quoted)
		zero, known := goEncoder{}.emptyField(&fieldPlan{plan: p}, reflect.New(p.typ).Elem(), 0)
		if known && zero.Kind() != String && !p.isDynamic() && (zero.Kind() != Null || p.marshal == byKind) {
			return nil, f.errorf("but HasPrefix needs a string")
		}
		return f.test(o, operator, StringValue(given[0].(string)))
	case "!=":
		equal, err := f.oneOf(given)
		return not(equal), err
	case "=":
		return f.oneOf(given)
	case "in":
		return f.oneOf(alternatives(given))
	}
	o, err := f.ordered()
	if err != nil {
		return nil, err
	}
	value, err := f.literal(given[0])
	if err != nil {
		return nil, err
	}
	return f.test(o, operator, o.view.of(value))
}

// oneOf returns the condition that the field equals one of the given values.
func (f typedField) oneOf(given []any) (condition, error) {
	o, values := f.operand(f.plan.pointee().duration), make([]Value, 0, len(given))
	for _, v := range given {
		value, err := f.literal(v)
		if err != nil {
			return nil, err
		}
		switch p := f.plan; {
		case (p.kind == reflect.Slice || p.kind == reflect.Map) && p.marshal == byKind && value.Len() == 0:
			values = append(values, Value{}, arrayOf(nil), objectOf(nil), StringValue(""), BytesValue(nil))
		case p.pointee().isBytes() && value.Kind() == String:
			values = append(values, value, f.underlying(value))
		default:
			values = append(values, o.view.of(value))
		}
	}
	values = distinctValues(values)
	// A quoted number has several forms, such as 9.5 and 9.50, which the type's comparison can tie. Other values are equal
	// only if they are stored alike, because a comparison may tie distinct values, and any index can then serve the search.
	if slices.ContainsFunc(values, func(v Value) bool { return isNumber(v.Str()) && !strings.ContainsAny(v.Str(), "eE") }) {
		o.view.order = f.ownOrder()
	}
	if len(values) == 1 {
		return f.test(o, "=", values[0])
	}
	return f.test(o, "in", arrayOf(values))
}

func (f typedField) test(o operand, operator string, value Value) (condition, error) {
	t, err := newTest(operator, value)
	if err != nil {
		return nil, fmt.Errorf("field %q: %w", f.stored, err)
	}
	if own := o.ownOrder(); own != nil {
		slices.SortFunc(t.sorted, own.compare)
	}
	return condition{{word: o.String(), operand: o, tests: []test{t}}}, nil
}

// literal returns the form in which the field would store given. A value of another type is accepted if it
// is of the same sort and decodes into the field, as an untyped constant does.
func (f typedField) literal(given any) (Value, error) {
	p, e := f.plan.pointee(), goEncoder{rules: rules{exact: true}}
	v := reflect.Indirect(reflect.ValueOf(given))
	if !v.IsValid() {
		if kind := f.plan.kind; kind != reflect.Pointer && kind != reflect.Slice && kind != reflect.Map && !p.isDynamic() {
			return Value{}, f.errorf("which cannot be nil")
		}
		return Value{}, nil
	}
	of, field := planOf(v.Type()), reflect.New(p.typ).Elem()
	if v.Type().AssignableTo(p.typ) {
		field.Set(v)
	} else {
		similar := p.isDynamic() || of.isDynamic() || of.isScalar() && !p.isBytes() || of.isList() && p.isList() || of.kind == reflect.Map && p.kind == reflect.Map
		value, err := e.encode(of, v, 0)
		if err != nil || !similar || valueSource(value).decode(p, field, 0) != nil {
			return Value{}, f.errorf("which cannot hold the %T %.40s", given, value)
		}
	}
	value, err := e.field(&fieldPlan{plan: p, quoted: f.quoted}, field, 0)
	if err != nil {
		return Value{}, fmt.Errorf("field %q: %w", f.stored, err)
	}
	return value, nil
}
