package tree

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// sameContent is Equal, but that a number is one whatever its kind.
func sameContent(a, b Value) bool {
	if isNumeric(a) && isNumeric(b) {
		return compareNumbers(a, b) == 0
	}
	return a.Equal(b)
}

// compareContent is compareValues, but that it orders arrays and objects too, so
// that it gives 0 for the same content alone.
func compareContent(a, b Value) int {
	if by := compareValues(a, b); by != 0 || a.Kind() < Array {
		return by
	}
	return compareExactly(a, b)
}

// compareExactly is a total order in which only Equal values tie. It reads no more of
// either value than the smaller one holds.
func compareExactly(a, b Value) int {
	if by := cmp.Or(cmp.Compare(a.Kind(), b.Kind()), cmp.Compare(a.num, b.num)); by != 0 {
		return by
	}
	switch a.Kind() {
	case Array:
		return slices.CompareFunc(a.elements(), b.elements(), compareExactly)
	case Object:
		return slices.CompareFunc(a.members(), b.members(), func(x, y member) int {
			return cmp.Or(strings.Compare(x.key, y.key), compareExactly(x.value, y.value))
		})
	}
	return compareValues(a, b)
}

func isNumeric(v Value) bool { return v.Kind() == Int || v.Kind() == Float }

// orderedKind is the place of a kind among all, in the order in which a result
// is sorted. Both kinds of numbers have one place, and so have arrays and
// objects, which are not ordered among themselves.
func orderedKind(v Value) int {
	switch v.Kind() {
	case Null:
		return 1
	case Bool:
		return 2
	case Int, Float:
		return 3
	case String:
		return 4
	case Bytes:
		return 5
	case Link:
		return 6
	}
	return 7
}

// compareValues orders two values: by the places of their kinds, and then by
// what they are.
func compareValues(a, b Value) int {
	if by := orderedKind(a) - orderedKind(b); by != 0 {
		return by
	}
	switch a.Kind() {
	case Bool:
		return boolOrder(a.Bool()) - boolOrder(b.Bool())
	case Int, Float:
		return compareNumbers(a, b)
	case String:
		return strings.Compare(a.Str(), b.Str())
	case Bytes:
		return strings.Compare(a.rawBytes(), b.rawBytes())
	case Link:
		return comparePaths(a.target(), b.target())
	}
	return 0
}

func boolOrder(b bool) int {
	if b {
		return 1
	}
	return 0
}

// compareNumbers orders two numbers exactly: a float that is too large for an
// integer is beyond all of them, and else is compared by its whole part first.
func compareNumbers(a, b Value) int {
	switch {
	case a.Kind() == Int && b.Kind() == Int:
		return cmp.Compare(a.Int(), b.Int())
	case a.Kind() == Float && b.Kind() == Float:
		return cmp.Compare(a.Float(), b.Float())
	case a.Kind() == Float:
		return -compareNumbers(b, a)
	}
	whole, fraction := math.Modf(b.Float())
	switch {
	case whole >= 1<<63:
		return -1
	case whole < -1<<63:
		return 1
	case a.Int() != int64(whole):
		return cmp.Compare(a.Int(), int64(whole))
	}
	return cmp.Compare(0, fraction)
}
