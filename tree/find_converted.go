package tree

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode"
)

// A JSON method of a struct can store a time or a number as a text that sorts differently, such as "Thu, 01 Jan 2026".
// This file finds such keys by marshaling samples in which one field ascends.

// Ascending samples, in the form that decodes into a field. The dates have one time of day, and the times of day have
// one date, because a method may store only one of the two parts. The dates have Unix times of one length.
// The numbers end where a padding to 4 digits still holds.
var (
	ascendingDates = []string{
		"2007-02-03", "2007-02-04", "2007-02-05", "2007-02-06", "2007-02-09", "2007-02-10", "2007-02-28",
		"2007-03-01", "2007-04-02", "2007-09-11", "2007-10-12", "2007-12-31", "2008-01-01", "2010-01-07",
	}
	ascendingTimesOfDay = []string{"00:30:00", "01:09:09", "01:09:10", "01:10:00", "09:00:00", "10:00:00", "12:00:00", "13:00:00", "23:00:00"}
	ascendingNumbers    = []int64{0, 1, 2, 3, 4, 9, 10, 90, 100, 900, 1000}
)

// samplesOf returns the samples that format makes of list.
func samplesOf[E any](list []E, format func(E) Value) (samples []Value) {
	for _, one := range list {
		samples = append(samples, format(one))
	}
	return samples
}

// orderedField is a field of a struct, perhaps a nested one, whose Go values have an order.
type orderedField struct {
	index []int // as for reflect.Value.FieldByIndex
	plan  *typePlan
	// names has the folded names under which a method usually stores the field.
	names []string
}

// appendOrderedFields appends the ordered fields of the struct t, which is at the given index of the sample. It includes those
// that are not stored by themselves. Of the unexported ones it takes only times, because others can be the state of a lock.
func appendOrderedFields(fields []orderedField, t reflect.Type, at []int) []orderedField {
	for field := range t.Fields() {
		p, index := planOf(field.Type).pointee(), slices.Concat(at, field.Index)
		tag, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		switch {
		case !field.IsExported() && !field.Anonymous && p.marshal != asTime:
		case p.isNumeric() || p.kind == reflect.Struct && p.unmarshal != byKind && comparisonOf(p.typ) != nil:
			fields = append(fields, orderedField{index, p, []string{foldName(field.Name), foldName(tag)}})
		case p.kind == reflect.Struct && len(index) < maxSampleDepth:
			fields = appendOrderedFields(fields, p.typ, index)
		}
	}
	return fields
}

// in returns the field in the struct v, ready to be set. It allocates the pointers on the way.
func (f orderedField) in(v reflect.Value) reflect.Value {
	for _, i := range f.index {
		field := v.Field(i)
		v = reflect.NewAt(field.Type(), field.Addr().UnsafePointer()).Elem()
		for v.Kind() == reflect.Pointer {
			if v.IsNil() {
				v.Set(reflect.New(v.Type().Elem()))
			}
			v = v.Elem()
		}
	}
	return v
}

// storedTexts maps the path of a key to the strings that were stored there for a series of samples.
type storedTexts map[string]*keyTexts

type keyTexts struct {
	key   string
	texts []string
}

func (s storedTexts) add(at Path, v Value) {
	for key, member := range v.Members() {
		s.add(at.Child(key), member)
	}
	if v.Kind() != String || len(at) == 0 {
		return
	}
	path := at.String()
	if s[path] == nil {
		s[path] = &keyTexts{key: at[len(at)-1]}
	}
	s[path].texts = append(s[path].texts, v.Str())
}

// texts marshals the struct p once for each sample that decodes into f. The fields in others are not zero.
func (f orderedField) texts(p *typePlan, others []fieldPlan, samples []Value) storedTexts {
	stored, decoding, compare := storedTexts{}, f.plan, comparisonOf(f.plan.typ)
	if f.plan.isNumeric() {
		decoding, compare = &typePlan{typ: f.plan.typ, kind: f.plan.kind}, nil // without its methods
	}
	var last reflect.Value
	for _, sample := range samples {
		v := reflect.New(p.typ).Elem()
		fillFields(others, v, 0)
		field := f.in(v)
		succeeds(func() error {
			err := valueSource(sample).decode(decoding, field, 0)
			if err != nil || compare != nil && last.IsValid() && compare(last, field.Addr()) >= 0 {
				return err
			}
			last = field.Addr()
			whole, _ := goEncoder{}.emptyField(&fieldPlan{plan: p}, v, 0)
			stored.add(nil, whole)
			return nil
		})
	}
	return stored
}

// ascends reports whether a search sorts the texts in the order of their samples.
func (k *keyTexts) ascends() bool {
	texts := k.texts
	n := len(texts)
	if n > 1 && texts[n-1] == texts[n-2] { // an enumeration has one text for the values that it lacks
		texts = slices.DeleteFunc(slices.Clone(texts), func(text string) bool { return text == k.texts[n-1] })
	}
	return slices.IsSortedFunc(texts, func(a, b string) int { return compareValues(StringValue(a), StringValue(b)) })
}

// showsValue reports whether most samples have a text of their own, unlike a label such as "expired".
func (k *keyTexts) showsValue(samples int) bool {
	return 2*len(slices.Compact(slices.Sorted(slices.Values(k.texts)))) > samples
}

// isISODate reports whether the first text is an ISO month, week or day. If a method builds that from integers, the later
// samples exceed their range, as month 100 does.
func (k *keyTexts) isISODate() bool {
	layout := strings.Map(func(r rune) rune {
		if unicode.IsDigit(r) {
			return '0'
		}
		return r
	}, k.texts[0])
	return layout == "0000-00" || layout == "0000-W00" || layout == "0000-00-00"
}

// samples returns the series with which to test f in the struct p.
func (f orderedField) samples(p *typePlan) [][]Value {
	dates := samplesOf(ascendingDates, func(date string) Value { return StringValue(date + "T12:00:00Z") })
	times := samplesOf(ascendingTimesOfDay, func(clock string) Value { return StringValue("2001-02-03T" + clock + "Z") })
	numbers := samplesOf(ascendingNumbers, IntValue)
	switch {
	case f.plan.duration:
		return [][]Value{samplesOf(ascendingNumbers, func(seconds int64) Value { return IntValue(seconds * 1e9) })}
	case !f.plan.isNumeric():
		quoted := samplesOf(numbers, func(n Value) Value { return StringValue(n.String()) })
		return [][]Value{dates, times, samplesOf(ascendingDates, StringValue), numbers, quoted}
	}
	// Only what may be a Unix time gets large samples, because a method may repeat something as often as another number says.
	for _, stored := range f.texts(p, p.fields, numbers[1:2]) {
		if f.plan.kind != reflect.Int && strings.Contains(stored.texts[0], "1970") {
			return [][]Value{numbers, samplesOf(ascendingNumbers, func(days int64) Value { return IntValue(1e9 + days*86400) })}
		}
	}
	return [][]Value{numbers}
}

// findMisordered returns the paths at which the JSON method of the struct p stores an ordered field as a text
// with another order, and for each the type of that field.
func (m *marshaledForm) findMisordered(p *typePlan) map[string]reflect.Type {
	misordered := map[string]reflect.Type{}
	for _, f := range appendOrderedFields(nil, p.typ, nil) {
		// Beside a field that is stored as it is, a text is a label for people, who expect it in alphabetical order.
		isLabel := f.plan.marshal != asTime && slices.ContainsFunc(m.names, func(name string) bool {
			kept := m.kept[name].index
			return kept != nil && slices.Equal(kept, f.index[:min(len(kept), len(f.index))])
		})
		if isLabel {
			continue
		}
		for _, samples := range f.samples(p) {
			alone, amongOthers := f.texts(p, nil, samples), f.texts(p, p.fields, samples)
			for _, stored := range []storedTexts{alone, amongOthers} {
				for path, k := range stored {
					combined := alone[path] != nil && amongOthers[path] != nil && !slices.Equal(alone[path].texts, amongOthers[path].texts)
					isField := slices.Contains(f.names, foldName(k.key)) || !combined && k.showsValue(len(samples))
					sorts := k.ascends() || f.plan.isNumeric() && k.isISODate()
					if isField && !sorts {
						misordered[path] = f.plan.typ
					}
				}
			}
		}
	}
	return misordered
}

// checkOrder fails if the stored form of a field that a method converts does not sort as its Go values do.
func (f typedField) checkOrder() error {
	m := f.marshaled
	if m == nil || m.converter == nil {
		return nil
	}
	typ := m.converter.marshaledForm().misordered()[m.inside.String()]
	if typ == nil {
		return nil
	}
	return fmt.Errorf("field %q is a %v that a method of %v stores as a text, %w; store it also as a number or in RFC 3339, and use that field: %w",
		f.stored, typ, m.converter.typ, errNoComparison, ErrInvalid)
}
