package tree

import (
	"cmp"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// typeOrder orders the stored values of a field as the field's Go type does. It belongs to one search, unless it comes from shared.
type typeOrder struct {
	plan *typePlan
	// method compares two pointers to the type.
	method  func(a, b reflect.Value) int
	decoded map[string]reflect.Value // recent results of decode, because a sort compares each value many times; may be nil
	err     error                    // set if a method of the type has panicked
}

// maxDecoded bounds typeOrder.decoded.
const maxDecoded = 4 * sortBatch

var errNoComparison = errors.New("whose stored form need not have the order of its values")

// hasCustomForm reports whether a marshal method stores the field, and only a comparison method can tell its order.
func (f typedField) hasCustomForm() bool {
	p := f.plan.pointee()
	return (p.marshal == byJSONMethod || p.marshal == byTextMethod) && !f.quoted && !p.isNumeric() && !p.isDynamic()
}

// sortOrder is like ownOrder, but also orders an array of bytes that has no comparison method.
func (f typedField) sortOrder() *typeOrder {
	own, p := f.ownOrder(), f.plan.pointee()
	if own == nil && f.hasCustomForm() && wrapsByteArray(p.typ) {
		return &typeOrder{plan: p, method: naturalOrder, decoded: map[string]reflect.Value{}}
	}
	return own
}

// shared returns an equal order that is safe for concurrent use and cannot fail, or nil if there is none.
func (o *typeOrder) shared() *typeOrder {
	if !o.hasNaturalOrder() {
		return nil
	}
	return &typeOrder{plan: o.plan, method: naturalOrder}
}

// ownOrder returns the order of the field's type, or nil if it has no comparison method or needs none.
func (f typedField) ownOrder() *typeOrder {
	p := f.plan.pointee()
	if !f.hasCustomForm() && (f.quoted || p.kind != reflect.String) {
		return nil
	}
	method := comparisonOf(p.typ)
	if method == nil {
		return nil
	}
	return &typeOrder{plan: p, method: method, decoded: map[string]reflect.Value{}}
}

// comparisonOf returns a function that compares two pointers to t by a method of t, or nil if t has none.
func comparisonOf(t reflect.Type) func(a, b reflect.Value) int {
	// The names are constants because the linker would otherwise keep every method of the program.
	pointer := reflect.PointerTo(t)
	var methods [4]reflect.Method
	methods[0], _ = pointer.MethodByName("Compare")
	methods[1], _ = pointer.MethodByName("Cmp")
	methods[2], _ = pointer.MethodByName("Less")
	methods[3], _ = pointer.MethodByName("LessThan")
	for _, m := range methods {
		if m.Type == nil || m.Type.NumIn() != 2 || m.Type.NumOut() != 1 {
			continue
		}
		argument := argumentOf(t, m.Type.In(1))
		call := func(a, b reflect.Value) reflect.Value { return m.Func.Call([]reflect.Value{a, argument(b)})[0] }
		switch result := m.Type.Out(0).Kind(); {
		case argument == nil:
		case isSigned(result):
			return func(a, b reflect.Value) int { return cmp.Compare(call(a, b).Int(), 0) }
		case result == reflect.Bool && strings.HasPrefix(m.Name, "Less"):
			return func(a, b reflect.Value) int { return boolOrder(call(b, a).Bool()) - boolOrder(call(a, b).Bool()) }
		}
	}
	return nil
}

// argumentOf returns a function that converts a pointer to t into a method's parameter, or nil if there is none.
// A struct that only embeds another type has that type's methods, which take the embedded value.
func argumentOf(t, parameter reflect.Type) func(reflect.Value) reflect.Value {
	switch {
	case parameter == t:
		return reflect.Value.Elem
	case parameter == reflect.PointerTo(t):
		return func(v reflect.Value) reflect.Value { return v }
	case t.Kind() == reflect.Struct && t.NumField() == 1 && t.Field(0).Anonymous && t.Field(0).IsExported():
		if inner := argumentOf(t.Field(0).Type, parameter); inner != nil {
			return func(v reflect.Value) reflect.Value { return inner(v.Elem().Field(0).Addr()) }
		}
	}
	return nil
}

// decode returns a pointer to the Go value of stored, or the zero reflect.Value if stored is null or does not decode.
func (o *typeOrder) decode(stored Value) reflect.Value {
	if v, ok := o.decoded[stored.Str()]; ok && stored.Kind() == String {
		return v
	}
	v := reflect.New(o.plan.typ)
	if stored.Kind() == Null || !succeeds(func() error { return valueSource(stored).decode(o.plan, v.Elem(), 0) }) {
		v = reflect.Value{}
	}
	if stored.Kind() == String && o.decoded != nil {
		if len(o.decoded) >= maxDecoded {
			clear(o.decoded)
		}
		o.decoded[stored.Str()] = v
	}
	return v
}

// covers reports whether stored is a value of the type.
func (o *typeOrder) covers(stored Value) bool { return o.decode(stored).IsValid() }

// compare orders two stored values. Those that o does not cover come first, in their stored order.
func (o *typeOrder) compare(a, b Value) int {
	x, y := o.decode(a), o.decode(b)
	if !x.IsValid() || !y.IsValid() {
		return cmp.Or(boolOrder(x.IsValid())-boolOrder(y.IsValid()), compareValues(a, b))
	}
	defer func() {
		if cause := recover(); cause != nil {
			o.err = fmt.Errorf("%v cannot compare %.40s with %.40s: %v: %w", o.plan.typ, a, b, cause, ErrInvalid)
		}
	}()
	return o.method(x, y)
}

// holds evaluates an equality or inequality. It compares the stored forms of values that o does not cover.
func (o *typeOrder) holds(f operandValue, t test) bool {
	switch {
	case t.operator == "in":
		_, found := slices.BinarySearchFunc(t.sorted, f.value, o.compare)
		return found
	case o.covers(f.value) && o.covers(t.value):
		f, t.value = operandValue{value: IntValue(int64(o.compare(f.value, t.value))), exists: true}, IntValue(0)
	}
	return operators[t.operator](f, t)
}

// span returns the positions [from, to) of the children of x that equal v. The index must satisfy o.sorts.
func (o *typeOrder) span(x indexRange, v Value) (from, to int) {
	return x.first(func(field Value) bool { return o.compare(field, v) >= 0 }),
		x.first(func(field Value) bool { return o.compare(field, v) > 0 })
}

// testBounds is like indexRange.testBounds. The index must satisfy o.sorts.
func (o *typeOrder) testBounds(x indexRange, t test) (from, to int) {
	switch {
	case t.operator[0] == '<' && o.covers(t.value):
		if from, to = o.span(x, t.value); t.operator == "<" {
			to = from
		}
		return x.from, to
	case t.operator[0] == '>' && o.covers(t.value):
		if from, to = o.span(x, t.value); t.operator == ">" {
			from = to
		}
		return from, x.to
	}
	return x.testBounds(t)
}

// chunkCheck names a property that a column of an index can have for a Go type.
type chunkCheck struct {
	typ    reflect.Type
	column int
	// spelling is set for operand.indexed, and clear for typeOrder.sorts.
	spelling bool
}

// checkedOrder is a list of the results of the checks of one chunk.
type checkedOrder struct {
	chunkCheck
	holds bool
	next  *checkedOrder
}

// check returns the result of holds. Each chunk keeps its results, so only the chunks that writes replace are checked again.
func (c *chunk) check(what chunkCheck, holds func() bool) bool {
	var checked *checkedOrder
	if mark := c.mark.Load(); mark != nil {
		checked = mark.orders
	}
	for known := checked; known != nil; known = known.next {
		if known.chunkCheck == what {
			return known.holds
		}
	}
	result := holds()
	c.mark.Store(&chunkMark{&checkedOrder{what, result, checked}})
	return result
}

// sorts reports whether a column of an index, which is sorted by stored values, is also sorted by o. That is always
// so for a type such as a ULID.
func (o *typeOrder) sorts(c *chunk, column int) bool {
	return c == nil || c.check(chunkCheck{typ: o.plan.typ, column: column}, func() bool {
		sorts := true
		for i, one := range c.entries {
			v := one.by[column] // of an array or object, an index has only a placeholder
			sorts = sorts && (v.Kind() == Null || v.Kind() != Array && o.covers(v)) && (i == 0 || o.agrees(c.entries[i-1], one, column))
		}
		for i, inner := range c.chunks {
			sorts = sorts && o.sorts(inner, column) && (i == 0 || o.agrees(entryList{c.chunks[i-1]}.at(c.chunks[i-1].size-1), inner.first(), column))
		}
		return sorts
	})
}

// agrees reports whether o orders two neighbors in an index as their stored values do, or an earlier column separates them.
func (o *typeOrder) agrees(a, b *listEntry, column int) bool {
	for i := range column {
		if new(ordering).compare(&a.candidate, i, &b.candidate, i, chronological) != 0 {
			return true
		}
	}
	trial := *o // a panic must not fail the search, whose filter may exclude a or b
	x, y := a.by[column], b.by[column]
	return cmp.Compare(trial.compare(x, y), 0) == cmp.Compare(compareValues(x, y), 0) && trial.err == nil
}
