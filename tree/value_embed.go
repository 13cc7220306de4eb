package tree

import (
	"encoding/json"
	"encoding/json/jsontext"
	"fmt"
	"reflect"
	"slices"
)

// embedding says what the tag option "embed" makes of a field.
type embedding uint8

const (
	notEmbedded    embedding = iota
	embeddedStruct           // its fields are promoted
	embeddedRest             // a map or a jsontext.Value with the members for which the struct has no field
)

// embeddingOf returns the effect of the option "embed" on a field whose type is, or points to, t. The option is invalid
// for a type with marshal methods. encoding/json then bypasses the methods, which could store what they hide.
func (b planner) embeddingOf(t reflect.Type) embedding {
	switch p := b.plan(t); {
	case t == reflect.TypeFor[jsontext.Value]():
		return embeddedRest
	case p.hasMethods():
	case p.kind == reflect.Struct:
		return embeddedStruct
	case p.kind == reflect.Map && t.Key().Kind() == reflect.String && !b.plan(t.Key()).hasMethods():
		return embeddedRest
	}
	return notEmbedded
}

// restElement returns the plan of the members that the struct p has no field for, or nil if it ignores them.
func (p *typePlan) restElement() *typePlan {
	if p.rest == nil {
		return nil
	}
	rest := p.rest.plan.pointee()
	if rest.kind == reflect.Map {
		return rest.elem
	}
	return rest
}

// memberPlan returns the plan of the member of the struct p with the given key, or nil if decoding ignores that member.
func (p *typePlan) memberPlan(key string) *typePlan {
	i, former := p.fieldFor(key), p.formerField(key)
	switch {
	case i >= 0:
		return p.fields[i].plan
	case former != nil: // without it, an old record would look empty
		return former.plan
	}
	return p.restElement()
}

// formerField returns the embedded field of the struct p that v0.11.0 stored under key, or nil.
func (p *typePlan) formerField(key string) *fieldPlan {
	i := slices.IndexFunc(p.former, func(f fieldPlan) bool { return f.name == key })
	if i < 0 {
		return nil
	}
	return &p.former[i]
}

// isFormer reports whether a member of the struct p is an embedded field as v0.11.0 stored it.
func (p *typePlan) isFormer(key string, kind Kind) bool {
	return p.former != nil && (kind == Object || kind == Null) && p.formerField(key) != nil
}

// checkFormer fails if s, for which isFormer holds, has content. Reading that content would be no better, because
// searches and updates use the keys that the type writes.
func (s *source) checkFormer(p *typePlan, key string) error {
	if s.content().Len() == 0 {
		return nil
	}
	mismatch := &mismatchError{json.UnmarshalTypeError{Value: "object", Type: p.typ}}
	return errNested("decode", key, fmt.Errorf(
		`%w: the field has the option "embed", but is stored under its own key; migrate the record, or tag the field with json:%q`, mismatch, key))
}

// restMembers returns the members in the embedded map or jsontext.Value of the struct v, which has the plan p.
func (e *goEncoder) restMembers(p *typePlan, v reflect.Value, depth int) ([]member, error) {
	field, _ := v.FieldByIndexErr(p.rest.index) // invalid if an embedded pointer is nil
	field = reflect.Indirect(field)
	if !field.IsValid() || field.Len() == 0 {
		return nil, nil
	}
	object, err := e.encode(p.rest.plan.pointee(), field, depth)
	if err != nil {
		return nil, err
	}
	if object.Kind() != Object {
		return nil, fmt.Errorf("the embedded field %s of %v must hold a JSON object: %w", p.rest.name, p.typ, ErrInvalid)
	}
	for _, m := range object.members() {
		if p.fieldFor(m.key) >= 0 || p.isFormer(m.key, m.value.Kind()) {
			return nil, errNested("convert", m.key, fmt.Errorf("this key in the embedded field %s would be read as a field of %v: %w", p.rest.name, p.typ, ErrInvalid))
		}
	}
	return object.members(), nil
}
