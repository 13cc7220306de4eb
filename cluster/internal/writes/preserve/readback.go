package preserve

import (
	"maps"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// maxSamples bounds the search for a variation that would explain a difference. The rarest is that of a
// Go map with two keys, which has its second order in one of 8 iterations: (7/8)^256 is about 1e-15.
const maxSamples = 256

// Reader tells whether a Go type T reads a stored value as it reads a written one.
//
// Equality is not enough, because a round trip through T can vary by itself: a marshal method may list a Go map
// unsorted, or add the time or a nonce. A wrong "no" deletes a stored field, and a wrong "yes" loses an edit. So
// a Reader repeats the round trip of the written value, and disregards only what it has seen vary there.
//
// A Reader is not safe for concurrent use.
type Reader struct {
	typ     codec.Type
	written tree.Value
	encode  func(any) (tree.Value, error)
	samples int
	// value and form are the first sample: written as a T, and the stored form of that T.
	value any
	form  tree.Value
	// valueNoise and formNoise have the places at which other samples have differed from the first.
	valueNoise, formNoise places
}

// NewReader returns a Reader for written, which encode has made of a value of the given type.
func NewReader(typ codec.Type, written tree.Value, encode func(any) (tree.Value, error)) *Reader {
	return &Reader{typ: typ, written: written, encode: encode}
}

// Type describes T for a merge into the written value.
func (r *Reader) Type() Type {
	return Type{
		ReadsBack:     r.mergeReadsBack,
		Reorders:      MayReorder(r.typ.Reflect()),
		StrictNames:   traitsOf(r.typ.Reflect()).strictNames,
		RoundTrip:     func(v tree.Value) tree.Value { return r.roundTrip(v, r.encode) },
		FullRoundTrip: func(v tree.Value) tree.Value { return r.roundTrip(v, tree.FullValueOf) },
		Varies:        r.varies,
	}
}

// mergeReadsBack is ReadsBack for the result of a merge. Without a JSON method, its arrays need no check, because each
// element is either the written one or the stored form of an equal one.
func (r *Reader) mergeReadsBack(merged tree.Value) bool {
	if MayReorder(r.typ.Reflect()) || !hasLongArray(r.written) {
		return r.ReadsBack(merged)
	}
	want := r.roundTrip(withoutLongArrays(r.written), r.encode)
	return want.Kind() != tree.Null && r.roundTrip(withoutLongArrays(merged), r.encode).Equal(want) || r.ReadsBack(merged)
}

// longArray is the length from which an array is worth leaving out of a check.
const longArray = 64

func hasLongArray(v tree.Value) bool {
	for _, member := range v.Members() {
		if hasLongArray(member) {
			return true
		}
	}
	return v.Kind() == tree.Array && v.Len() >= longArray
}

// withoutLongArrays returns v with an empty array in place of each long one.
func withoutLongArrays(v tree.Value) tree.Value {
	switch {
	case !hasLongArray(v):
		return v
	case v.Kind() == tree.Array:
		return tree.ArrayValue()
	}
	members := make(map[string]tree.Value, v.Len())
	for key, member := range v.Members() {
		members[key] = withoutLongArrays(member)
	}
	return tree.ObjectValue(members)
}

// roundTrip returns what encode makes of v as a T, or null if there is an error.
func (r *Reader) roundTrip(v tree.Value, encode func(any) (tree.Value, error)) (form tree.Value) {
	value, err := r.typ.Decode(v)
	if err == nil {
		form, _ = encode(value)
	}
	return form
}

// ReadsBack reports whether a T reads candidate as it reads the written value.
func (r *Reader) ReadsBack(candidate tree.Value) bool {
	return r.ReadsBackBy(r.typ.Decode, candidate)
}

// ReadsBackBy is like ReadsBack, but reads candidate with the given function.
func (r *Reader) ReadsBackBy(read func(tree.Value) (any, error), candidate tree.Value) bool {
	value, err := read(candidate)
	if err != nil {
		return false
	}
	form, err := r.encode(value)
	if err != nil || form.Equal(r.written) {
		return err == nil
	}
	if r.samples == 0 {
		r.sample()
		return r.ReadsBackBy(read, candidate) // a clock shows as noise only if the candidate is read between two samples
	}
	inValue := valueDifferences(r.value, value)
	if len(inValue) == 0 {
		return true
	}
	inForm := formDifferences(r.form, form)
	if len(inForm) == 0 {
		return true
	}
	r.sample()
	r.sampleDecoys(candidate)
	for {
		formRest, valueRest := inForm.beyond(r.formNoise), inValue.beyond(r.valueNoise)
		// Content that varies may be a ciphertext, which hides an override. Only the Go value shows it then.
		if len(formRest) == 0 && (inForm.onlyOrder() || len(valueRest) == 0) {
			return true
		}
		mayBeNoise := len(valueRest) == 0 || formRest.onlyOrder() && (inForm.onlyOrder() || valueRest.onlyOrder())
		if !mayBeNoise || r.Exhausted() {
			return false
		}
		r.sample()
	}
}

// sample makes one more round trip of the written value.
func (r *Reader) sample() {
	r.samples++
	var form tree.Value
	value, err := r.typ.Decode(r.written)
	if err == nil {
		form, err = r.encode(value)
	}
	if r.samples == 1 {
		r.value, r.form, r.valueNoise, r.formNoise = value, form, places{}, places{}
	} else if err == nil {
		r.valueNoise.add(valueDifferences(r.value, value))
		r.formNoise.add(formDifferences(r.form, form))
	}
}

// sampleDecoys counts as noise what any unknown field changes in the Go value, such as a field that keeps the whole input.
func (r *Reader) sampleDecoys(candidate tree.Value) {
	control, err := r.typ.Decode(withDecoys(r.written, candidate))
	if err != nil {
		return
	}
	// A Go map accepts every key. A decoy that T writes again is therefore content.
	if form, err := r.encode(control); err == nil && form.Size().Items <= r.form.Size().Items {
		r.valueNoise.add(valueDifferences(r.value, control))
	}
}

// withDecoys returns written with the fields that only candidate has, under keys that no type knows.
func withDecoys(written, candidate tree.Value) tree.Value {
	switch {
	case written.Equal(candidate):
	case written.Kind() == tree.Object:
		members := maps.Collect(written.Members())
		for key, member := range candidate.Members() {
			if own, exists := written.Get(key); exists {
				members[key] = withDecoys(own, member)
			} else {
				members["?"+key] = member
			}
		}
		return tree.ObjectValue(members)
	case written.Kind() == tree.Array:
		elements, others := children(written), children(candidate)
		for i := range min(len(elements), len(others)) {
			elements[i] = withDecoys(elements[i], others[i])
		}
		return tree.ArrayValue(elements...)
	}
	return written
}

// Shuffled reports whether a and b differ only in the order of lists that T writes in no fixed order, and
// decode to the same T.
func (r *Reader) Shuffled(a, b tree.Value) bool {
	if !equalUnordered(a, b) || a.Size() != b.Size() {
		return false
	}
	first, errA := r.typ.Decode(a)
	second, errB := r.typ.Decode(b)
	if errA != nil || errB != nil || len(valueDifferences(first, second)) > 0 {
		return false
	}
	return r.varies(formDifferences(a, b))
}

// varies samples until the noise of the stored form explains the differences, and reports whether it does.
func (r *Reader) varies(differences places) bool {
	for ; len(differences.beyond(r.formNoise)) > 0; r.sample() {
		if r.Exhausted() {
			return false
		}
	}
	return true
}

// Exhausted reports whether r has used all its samples in search of a variation.
func (r *Reader) Exhausted() bool { return r.samples >= maxSamples }

// Unshuffled returns the written value, with each field as known has it if the two are only Shuffled.
func (r *Reader) Unshuffled(known tree.Value) tree.Value {
	// whole returns the written value with a replacement for the present field.
	var field func(known, written tree.Value, whole func(tree.Value) tree.Value) tree.Value
	field = func(known, written tree.Value, whole func(tree.Value) tree.Value) tree.Value {
		switch {
		case written.Equal(known):
		case written.Kind() == tree.Object:
			members := maps.Collect(written.Members())
			for key, member := range written.Members() {
				old, _ := known.Get(key)
				members[key] = field(old, member, func(replacement tree.Value) tree.Value {
					replaced := maps.Collect(written.Members())
					replaced[key] = replacement
					return whole(tree.ObjectValue(replaced))
				})
			}
			return tree.ObjectValue(members)
		case unorderedHash(known) == unorderedHash(written) && r.Shuffled(whole(known), r.written):
			return known
		}
		return written
	}
	return field(known, r.written, func(v tree.Value) tree.Value { return v })
}
