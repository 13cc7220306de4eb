package tree

import (
	"cmp"
	"fmt"
	"reflect"
	"slices"
	"strings"
)

// typeOrder orders the stored values of a field as the field's Go type does. It belongs to one search.
type typeOrder struct {
	plan *typePlan
	// method compares two pointers to the type. It is nil for a decimal type without such a method.
	method  func(a, b reflect.Value) int
	decoded map[string]reflect.Value // recent results of decode, because a sort compares each value many times
	err     error                    // set if a method of the type has panicked
}

// maxDecoded bounds typeOrder.decoded.
const maxDecoded = 4 * sortBatch

// ownOrder returns the order of the field's type, or nil if the stored form or fieldView.convert gives the order.
func (f typedField) ownOrder() *typeOrder {
	p := f.plan.pointee()
	custom := p.marshal == byJSONMethod || p.marshal == byTextMethod
	if f.quoted || p.isNumeric() || p.isDynamic() || !custom && p.kind != reflect.String {
		return nil
	}
	if method := comparisonOf(p.typ); method != nil || custom && isDecimal(zeroOf(&fieldPlan{plan: p})) {
		return &typeOrder{plan: p, method: method, decoded: map[string]reflect.Value{}}
	}
	return nil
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

// isDecimal reports whether v is a quoted number without padding or exponent, such as "-9.50".
func isDecimal(v Value) bool {
	digits := func(s string) bool { return s != "" && strings.Trim(s, "0123456789") == "" }
	whole, fraction, point := strings.Cut(strings.TrimPrefix(v.Str(), "-"), ".")
	return v.Kind() == String && digits(whole) && (whole == "0" || whole[0] != '0') && (!point || digits(fraction))
}

// compareDecimals exactly compares the texts of two values that satisfy isDecimal.
func compareDecimals(a, b string) int {
	split := func(s string) (sign int, whole, fraction string) {
		s, negative := strings.CutPrefix(s, "-")
		whole, fraction, _ = strings.Cut(s, ".")
		if fraction = strings.TrimRight(fraction, "0"); whole != "0" || fraction != "" {
			sign = 1 - 2*boolOrder(negative)
		}
		return sign, whole, fraction
	}
	signA, wholeA, fractionA := split(a)
	signB, wholeB, fractionB := split(b)
	return cmp.Or(signA-signB, signA*cmp.Or(len(wholeA)-len(wholeB), strings.Compare(wholeA, wholeB), strings.Compare(fractionA, fractionB)))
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
	if stored.Kind() == String {
		if len(o.decoded) >= maxDecoded {
			clear(o.decoded)
		}
		o.decoded[stored.Str()] = v
	}
	return v
}

// covers reports whether stored is a value of the type.
func (o *typeOrder) covers(stored Value) bool {
	_, covered := o.argument(stored)
	return covered
}

// argument is like covers, and also returns the argument for o.method, if there is a method.
func (o *typeOrder) argument(stored Value) (v reflect.Value, covered bool) {
	if o.method == nil {
		return v, isDecimal(stored)
	}
	v = o.decode(stored)
	return v, v.IsValid()
}

// compare orders two stored values. Those that o does not cover come first, in their stored order.
func (o *typeOrder) compare(a, b Value) int {
	x, hasA := o.argument(a)
	y, hasB := o.argument(b)
	if !hasA || !hasB {
		return cmp.Or(boolOrder(hasA)-boolOrder(hasB), compareValues(a, b))
	}
	if o.method == nil {
		return compareDecimals(a.Str(), b.Str())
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

// checkedOrder is a list of the results of typeOrder.sorts for one chunk.
type checkedOrder struct {
	typ    reflect.Type
	column int
	sorts  bool
	next   *checkedOrder
}

// sorts reports whether a column of an index, which is sorted by stored values, is also sorted by o. That is always
// so for a type such as a ULID. Each chunk keeps its result, so only the chunks that writes replace are checked again.
func (o *typeOrder) sorts(c *chunk, column int) bool {
	if c == nil {
		return true
	}
	var checked *checkedOrder
	if mark := c.mark.Load(); mark != nil {
		checked = mark.orders
	}
	for known := checked; known != nil; known = known.next {
		if known.typ == o.plan.typ && known.column == column {
			return known.sorts
		}
	}
	sorts := true
	for i, one := range c.entries {
		v := one.by[column] // of an array or object, an index has only a placeholder
		sorts = sorts && (v.Kind() == Null || v.Kind() != Array && o.covers(v)) && (i == 0 || o.agrees(c.entries[i-1], one, column))
	}
	for i, inner := range c.chunks {
		sorts = sorts && o.sorts(inner, column) && (i == 0 || o.agrees(entryList{c.chunks[i-1]}.at(c.chunks[i-1].size-1), inner.first(), column))
	}
	c.mark.Store(&chunkMark{&checkedOrder{o.plan.typ, column, sorts, checked}})
	return sorts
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
