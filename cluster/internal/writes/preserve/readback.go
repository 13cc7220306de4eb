package preserve

import (
	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/tree"
)

// ReadsAs returns a function that reports whether a T reads a value as it would read written.
func ReadsAs[T any](written tree.Value) func(tree.Value) bool {
	return func(candidate tree.Value) bool {
		got, ok := roundTrip[T](candidate)
		if !ok || got.Equal(written) {
			return ok
		}
		// A round trip can change written too: a method may fill in a default, the time or a nonce.
		// The candidate is read between two samples, so a clock that ticks makes the samples differ.
		before, _ := roundTrip[T](written)
		got, _ = roundTrip[T](candidate)
		after, _ := roundTrip[T](written)
		return agrees(got, before, after)
	}
}

func roundTrip[T any](v tree.Value) (_ tree.Value, ok bool) {
	value, err := codec.Decode[T](v)
	if err != nil {
		return tree.Value{}, false
	}
	v, err = tree.ValueOf(value)
	return v, err == nil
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
