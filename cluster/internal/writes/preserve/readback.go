package preserve

import (
	"reflect"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// ReadsAs returns a function that reports whether a T reads a value as it would read written.
func ReadsAs[T any](written tree.Value) func(tree.Value) bool {
	return func(candidate tree.Value) bool {
		_, got, ok := roundTrip[T](candidate)
		if !ok || got.Equal(written) {
			return ok
		}
		// A round trip can change written too: a method may fill in a default, the time or a nonce.
		// The candidate is read between two samples, so a clock that ticks makes the samples differ.
		first, before, _ := roundTrip[T](written)
		if before.Equal(written) {
			return false
		}
		value, got, _ := roundTrip[T](candidate)
		second, after, _ := roundTrip[T](written)
		if !before.Equal(after) && reflect.DeepEqual(first, second) {
			// Only the encoding varies. It may be a ciphertext, which hides whether the content is right.
			return reflect.DeepEqual(value, first)
		}
		return agrees(got, before, after)
	}
}

// roundTrip returns v as a T, and the stored form of that T.
func roundTrip[T any](v tree.Value) (_ T, _ tree.Value, ok bool) {
	value, err := codec.Decode[T](v)
	if err != nil {
		return value, tree.Value{}, false
	}
	v, err = tree.ValueOf(value)
	return value, v, err == nil
}

// agrees reports whether got equals the samples a and b wherever they equal each other.
func agrees(got, a, b tree.Value) bool {
	if a.Equal(b) {
		return got.Equal(a)
	}
	gots, as, bs := children(got), children(a), children(b)
	if len(as) != len(bs) {
		return true
	}
	if len(gots) != len(as) {
		return false
	}
	for i := range gots {
		if !agrees(gots[i], as[i], bs[i]) {
			return false
		}
	}
	return true
}
