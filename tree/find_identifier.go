package tree

import (
	"bytes"
	"cmp"
	"reflect"
)

// An identifier is a type that consists of a few unsigned integers, such as a UUID, a ULID or a hash. Its natural order
// compares those in the order of their declaration.
//
// A query must not call a comparison method of the service: its list is shared by all watches, and an order that is not
// total would corrupt it. A query can use the natural order instead, where the method is seen to agree with that.

// maxIdentifierParts bounds the integers in an identifier.
const maxIdentifierParts = 64

// appendParts appends the integers of the addressable v. It returns false if v is not an identifier.
func appendParts(parts []reflect.Value, v reflect.Value) (_ []reflect.Value, ok bool) {
	switch v.Kind() {
	case reflect.Array:
		for i := range v.Len() {
			parts, ok = appendParts(parts, v.Index(i))
			if !ok {
				break
			}
		}
		return parts, ok
	case reflect.Struct:
		for i := range v.NumField() {
			parts, ok = appendParts(parts, v.Field(i))
			if !ok {
				break
			}
		}
		return parts, ok
	}
	settable := reflect.NewAt(v.Type(), v.Addr().UnsafePointer()).Elem()
	return append(parts, settable), v.CanUint() && len(parts) < maxIdentifierParts
}

// naturalOrder compares two pointers to an identifier.
func naturalOrder(a, b reflect.Value) int { return compareParts(a.Elem(), b.Elem()) }

func compareParts(a, b reflect.Value) (by int) {
	switch {
	case isByteArray(a.Type()):
		return bytes.Compare(a.Bytes(), b.Bytes())
	case a.Kind() == reflect.Array:
		for i := 0; i < a.Len() && by == 0; i++ {
			by = compareParts(a.Index(i), b.Index(i))
		}
		return by
	case a.Kind() == reflect.Struct:
		for i := 0; i < a.NumField() && by == 0; i++ {
			by = compareParts(a.Field(i), b.Field(i))
		}
		return by
	}
	return cmp.Compare(a.Uint(), b.Uint())
}

func isByteArray(t reflect.Type) bool {
	return t.Kind() == reflect.Array && t.Elem().Kind() == reflect.Uint8
}

// wrapsByteArray reports whether t is an array of bytes, or a struct with only that. Like a []byte, it needs no comparison method.
func wrapsByteArray(t reflect.Type) bool {
	return isByteArray(t) || t.Kind() == reflect.Struct && t.NumField() == 1 && wrapsByteArray(t.Field(0).Type)
}

// hasNaturalOrder reports whether the type of o is an identifier that o compares in its natural order.
func (o *typeOrder) hasNaturalOrder() bool {
	known := o.plan.natural.Load()
	if known == nil {
		known = new(false)
		succeeds(func() error {
			*known = comparisonOf(o.plan.typ) == nil || o.agreesOnSamples()
			return nil
		})
		o.plan.natural.Store(known)
	}
	return *known
}

// agreesOnSamples compares scattered values of an identifier with values that differ in two parts, for each pair of
// parts. That shows any other precedence of the parts, and a signed comparison.
func (o *typeOrder) agreesOnSamples() bool {
	a, b := reflect.New(o.plan.typ), reflect.New(o.plan.typ)
	left, isIdentifier := appendParts(nil, a.Elem())
	if !isIdentifier {
		return false
	}
	right, _ := appendParts(nil, b.Elem())
	var state uint64
	scatter := func(part reflect.Value) {
		state = state*6364136223846793005 + 1442695040888963407 // a linear congruential generator, whose high bits are best
		part.SetUint(state >> (64 - part.Type().Bits()))
	}
	for n := range max(16*len(right)*len(right), 256) {
		for _, part := range left {
			scatter(part)
		}
		b.Elem().Set(a.Elem())
		scatter(right[n%len(right)])
		scatter(right[n/len(right)%len(right)])
		if o.method(a, b) != naturalOrder(a, b) {
			return false
		}
	}
	return true
}
