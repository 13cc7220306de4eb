package tree

import (
	"fmt"
	"reflect"
	"slices"
	"unsafe"
)

// Unknown holds the stored fields that a struct lacks, such as those that a newer release of a service has
// written. Embed it in the type of an array's elements:
//
//	type Member struct {
//		tree.Unknown
//		Name string `json:"name"`
//	}
//
// [Value.Decode] replaces its content, and [ValueOf] writes that content beside the struct's own fields. The
// unknown fields therefore follow the struct through every copy, edit and move, and a new struct has none. To
// drop them, assign Unknown{}. Unknown covers one object: a nested struct needs its own.
//
// A record in a map needs no Unknown, because its key identifies it. An Unknown holds only values, so writing it
// back would store an item that had a TTL, or the entry of a lock inside the record, as permanent data.
//
// encoding/json and encoding/json/v2 neither fill nor write an Unknown, so a client of the service can neither see nor
// set those fields. For the same reason, it has no effect in or below a type whose methods call these packages. It also
// has none beside a map or jsontext.Value with the tag option "embed", which takes the same fields.
//
// == does not compile for a struct with an Unknown, because its result would depend on fields that the program
// cannot see. Compare the fields that you mean. [reflect.DeepEqual] does compare the unknown fields.
type Unknown struct {
	_ [0]func() `json:"-"` // forbids ==; encoding/json/v2 refuses a struct that has neither exported fields nor tags
	// object is the result of AppendValue, or nil if there are no fields. Unlike a Value, it keeps no tree alive and
	// suits reflect.DeepEqual. Behind a pointer, it stays out of what fmt prints.
	object *string
}

// decodeUnknown stores members in the Unknown of the struct v, which has the plan p.
func (p *typePlan) decodeUnknown(v reflect.Value, members []member) {
	for _, i := range p.unknown {
		v = v.Field(i)
		if v.Kind() == reflect.Pointer && v.IsNil() && members != nil && v.CanSet() {
			v.Set(reflect.New(v.Type().Elem()))
		}
		v = reflect.Indirect(v)
		if !v.IsValid() {
			return
		}
	}
	v.SetZero()
	if members != nil {
		var buf [128]byte
		v.Addr().Interface().(*Unknown).object = new(string(Internals.AppendValue(buf[:0], objectOf(members))))
	}
}

// unknownMembers returns the unknown fields of the struct v, which has the plan p and is nested depth levels deep.
func (p *typePlan) unknownMembers(v reflect.Value, depth int) ([]member, error) {
	if p.unknown == nil {
		return nil, nil
	}
	field, _ := v.FieldByIndexErr(p.unknown) // invalid if an embedded pointer is nil
	field = reflect.Indirect(field)
	if !field.IsValid() {
		return nil, nil
	}
	unknown, _ := reflect.TypeAssert[Unknown](field)
	if unknown.object == nil {
		return nil, nil
	}
	object, _, err := Internals.ConsumeValue(unsafe.Slice(unsafe.StringData(*unknown.object), len(*unknown.object)))
	if err != nil { // Decode was given an invalid value
		return nil, fmt.Errorf("unknown fields of %v: %w: %v", p.typ, ErrInvalid, err)
	}
	if !object.nestsWithin(MaxDepth - depth) {
		return nil, errTooDeep
	}
	// The Unknown may come from a type with fewer fields.
	return slices.DeleteFunc(object.members(), func(m member) bool { return p.fieldFor(m.key) >= 0 }), nil
}

// mergedMembers returns members with extra added. Both are sorted, and have no key in common.
func mergedMembers(members, extra []member) []member {
	i := len(members) - 1
	members = append(members, extra...)
	for j, e := range slices.Backward(extra) {
		for ; i >= 0 && CompareKeys(members[i].key, e.key) > 0; i-- {
			members[i+j+1] = members[i]
		}
		members[i+j+1] = e
	}
	return members
}
