package tree

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"sync"
)

// marshaledForm describes what the MarshalJSON method of a struct stores. The declaration cannot show that, because
// the method may keep, convert, rename and add fields. The form is therefore observed on sample values.
type marshaledForm struct {
	zero    Value                // the result for the zero struct
	samples map[string]Value     // a stored value for each key that was observed
	names   []string             // the keys of samples
	kept    map[string]fieldPlan // the fields that are stored as they would be without the method, by stored key
	renamed []string             // the declared fields that are stored under other keys
	absent  reflect.Value        // the struct that an empty object decodes to
	keys    *writtenKeys         // the keys of all samples, at any depth
	// misordered returns the result of findMisordered, which few searches need.
	misordered func() map[string]reflect.Type
}

// succeeds reports whether f, which calls methods of a user's type, returns nil and does not panic.
func succeeds(f func() error) (ok bool) {
	defer func() { _ = recover() }()
	return f() == nil
}

// marshaledForm returns the form of a struct with a MarshalJSON method.
func (p *typePlan) marshaledForm() *marshaledForm {
	if m := p.form.Load(); m != nil {
		return m
	}
	m := &marshaledForm{samples: map[string]Value{}, kept: map[string]fieldPlan{}, absent: reflect.New(p.typ).Elem(), keys: new(writtenKeys)}
	m.misordered = sync.OnceValue(func() map[string]reflect.Type { return m.findMisordered(p) })
	succeeds(func() error { return valueSource(objectOf(nil)).decode(p, m.absent, 0) })
	m.zero = m.observe(p)
	full := m.observe(p, p.fields...)
	for _, f := range p.fields {
		stored := m.observe(p, f)
		if _, seen := m.samples[f.name]; !seen && stored.Kind() == Object && full.Kind() == Object && m.zero.Kind() == Object && !stored.Equal(m.zero) {
			m.renamed = append(m.renamed, f.name)
		}
		field := reflect.New(f.plan.typ).Elem()
		fillSample(f.plan, field, 0)
		plain, _ := goEncoder{}.emptyField(&f, field, 0)
		for _, one := range slices.Concat(stored.members(), full.members()) {
			if foldName(one.key) == foldName(f.name) && one.value.String() == plain.String() && !field.IsZero() {
				m.kept[one.key] = f
			}
		}
	}
	p.form.Store(m)
	return m
}

// observe marshals a struct in which the given fields are set, and records its keys. It returns null unless the result is an object.
func (m *marshaledForm) observe(p *typePlan, set ...fieldPlan) Value {
	v := reflect.New(p.typ).Elem()
	fillFields(set, v, 0)
	stored, _ := goEncoder{}.emptyField(&fieldPlan{plan: p}, v, 0)
	if stored.Kind() != Object {
		return Value{}
	}
	m.keys.add(stored)
	for key, value := range stored.Members() {
		if known, seen := m.samples[key]; !seen {
			m.names = append(m.names, key)
		} else if known.Kind() != Null {
			continue
		}
		m.samples[key] = value
	}
	return stored
}

// maxSampleDepth bounds the samples of recursive types.
const maxSampleDepth = 4

// fillSample sets v to a value other than zero, if it finds one.
func fillSample(p *typePlan, v reflect.Value, depth int) {
	switch {
	case depth > maxSampleDepth || !v.CanSet():
	case p.kind == reflect.Pointer:
		v.Set(reflect.New(p.elem.typ))
		fillSample(p.elem, v.Elem(), depth+1)
	case p.kind == reflect.Slice && p.marshal == byKind:
		v.Set(reflect.MakeSlice(p.typ, 1, 1))
		fillSample(p.elem, v.Index(0), depth+1)
	case p.kind == reflect.Array && v.Len() > 0:
		fillSample(p.elem, v.Index(0), depth+1)
	case p.kind == reflect.Map:
		element := reflect.New(p.elem.typ).Elem()
		fillSample(p.elem, element, depth+1)
		v.Set(reflect.MakeMap(p.typ))
		v.SetMapIndex(reflect.Zero(p.key.typ), element)
	case p.isNumeric():
		v.Set(reflect.ValueOf(1).Convert(p.typ))
	default:
		// A type with unexported fields can be set only through its unmarshal method.
		for _, sample := range [...]Value{StringValue("1"), IntValue(1), BoolValue(true), StringValue("2001-02-03T04:05:06Z"), StringValue("2001-02-03"), StringValue("192.0.2.1"), StringValue("1.2.3")} {
			if succeeds(func() error { return valueSource(sample).decode(p, v, 0) }) {
				return
			}
			v.SetZero()
		}
		fillFields(p.fields, v, depth+1)
	}
}

// fillFields calls fillSample for some fields of the struct v.
func fillFields(fields []fieldPlan, v reflect.Value, depth int) {
	for _, f := range fields {
		for n := range f.index {
			field, err := v.FieldByIndexErr(f.index[:n+1])
			switch {
			case err != nil:
			case n == len(f.index)-1:
				fillSample(f.plan, field, depth)
			case field.Kind() == reflect.Pointer && field.IsNil() && field.CanSet():
				field.Set(reflect.New(field.Type().Elem()))
			}
		}
	}
}

// marshaledField is what a search knows about a field inside a struct with a MarshalJSON method.
type marshaledField struct {
	absent   Value // what the field stands for if it is not stored; null for the zero value of its type
	sample   Value // a stored value of a field that the method converts or adds, or null
	optional bool  // the method converts or adds the field, and omits it for the zero struct
	// unknown is set if no sample has the field. A method can add a field to only some records, so unknown
	// fails a search only if no record has the field either, and if mistaken is set or the search needs the zero value.
	unknown  error
	mistaken bool // the name contradicts how the samples store a declared field
	// converter is the struct whose method converts or adds the field, or nil. inside is the field's path from there.
	converter *typePlan
	inside    Path
}

// enterMarshaled moves f to the field at the given depth of its path, inside the struct p.
func (f *typedField) enterMarshaled(p *typePlan, depth int) {
	m, key := p.marshaledForm(), f.stored.path[depth]
	f.marshaled = new(marshaledField)
	if kept, ok := m.kept[key]; ok {
		f.fieldPlan = kept
		if v, err := m.absent.FieldByIndexErr(kept.index); err == nil && !v.IsZero() {
			f.marshaled.absent, _ = goEncoder{}.emptyField(&kept, v, 0)
			for _, inner := range f.stored.path[depth+1:] {
				f.marshaled.absent, _ = f.marshaled.absent.Get(inner)
			}
		}
		return
	}
	f.fieldPlan = untypedField()
	f.marshaled.converter, f.marshaled.inside = p, f.stored.path[depth:]
	sample, seen := m.samples[key]
	i, declared := p.byName[key]
	if depth == len(f.stored.path)-1 {
		_, always := m.zero.Get(key)
		f.marshaled.sample = sample
		f.marshaled.optional = !always && (!declared || p.fields[i].plan.kind != reflect.Pointer)
	}
	renamed := slices.Contains(m.renamed, key)
	if seen || declared && !renamed {
		return
	}
	advice := "check the name, or use Missing"
	f.marshaled.mistaken = renamed
	for _, name := range m.names {
		if kept, ok := m.kept[name]; ok && key == p.typ.FieldByIndex(kept.index).Name {
			advice, f.marshaled.mistaken = fmt.Sprintf("use %q", f.stored.path[:depth].Child(name).String()), true
		}
	}
	f.marshaled.unknown = fmt.Errorf("the MarshalJSON method of %v has stored no field %q; %s: %w", p.typ, f.stored, advice, ErrInvalid)
}

func foldName(name string) string { return strings.ToLower(strings.ReplaceAll(name, "_", "")) }

// marshaledCondition is like condition, for a field inside a struct with a MarshalJSON method. Such a field
// can also be compared with nil, and with any value of its stored kind, such as a date for a time.Time.
func (f typedField) marshaledCondition(operator string, given []any) (condition, error) {
	if operator == "!=" {
		equal, err := f.marshaledCondition("=", given)
		return not(equal), err
	}
	c, refusal := f.condition(operator, given)
	if operator == "exists" || errors.Is(refusal, errNoComparison) || refusal == nil && !f.plan.isDynamic() {
		return c, refusal
	}
	loose := f
	loose.fieldPlan = untypedField()
	c, err := loose.condition(operator, given)
	if err != nil {
		return nil, err
	}
	values, _, equality := c.equality()
	if !equality {
		values = []Value{c[0].tests[0].value}
	}
	view, sample := c[0].operand.view, f.marshaled.sample
	if slices.ContainsFunc(values, func(v Value) bool { return v.Kind() == Null }) {
		view.zero = Value{}
		return c, nil
	}
	if refusal != nil {
		view.zero, sample = f.operand(false).view.zero, zeroOf(&fieldPlan{plan: f.plan.pointee(), quoted: f.quoted})
	}
	if len(values) == 1 && sample.Kind() != Null && kindRank(sample) != kindRank(values[0]) {
		view.kind = kindRank(values[0])
		view.unlessStored = fmt.Errorf("field %q is stored like %.40s, which cannot be compared with %.40s: %w", f.stored, sample, values[0], ErrInvalid)
		return c, nil
	}
	for _, v := range values {
		if equality && f.marshaled.optional && (v.Equal(BoolValue(false)) || v.Equal(StringValue("")) || compareValues(v, IntValue(0)) == 0) {
			view.zero, view.unlessStored = v, f.marshaled.unknown
		}
	}
	return c, nil
}

// checkStored returns o.view.unlessStored, unless the candidates of s below r refute that error. r may be nil.
func (o operand) checkStored(e *evaluation, s *selection, r *record) error {
	if o.view.unlessStored == nil {
		return nil
	}
	wrong := o.view.mistaken
	if r != nil && !r.isLeaf() {
		for _, child := range s.items(e, r) {
			f := operand{path: o.path, spelling: o.spelling}.find(e, child)
			if f.exists && (o.view.kind == 0 || o.view.kind == kindRank(f.value)) {
				return nil
			}
			wrong = wrong || o.view.kind == 0 || f.value.Kind() != Null
		}
	}
	if wrong {
		return o.view.unlessStored
	}
	return nil
}
