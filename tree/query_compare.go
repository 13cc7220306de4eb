package tree

import (
	"cmp"
	"math"
	"slices"
	"strings"
)

// sameContent is like Value.Equal, but compares an Int and a Float numerically, and two strings
// by o.
func (o stringOrder) sameContent(a, b Value) bool {
	if a.Kind() == String && b.Kind() == String {
		return o.compare(a.Str(), b.Str()) == 0
	}
	if isNumeric(a) && isNumeric(b) {
		return compareNumbers(a, b) == 0
	}
	return a.Equal(b)
}

// compareContent is like compareValues, but also orders arrays and objects, so it returns 0 only if
// sameContent is true.
func compareContent(a, b Value) int {
	if by := compareValues(a, b); by != 0 || a.Kind() < Array {
		return by
	}
	return compareExactly(a, b)
}

// compareSpellings is like compareContent, but also orders the spellings of one instant.
func compareSpellings(a, b Value) int {
	if by := compareContent(a, b); by != 0 {
		return by
	}
	return strings.Compare(a.Str(), b.Str())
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
	return bytewise.compareValues(a, b)
}

func isNumeric(v Value) bool { return v.Kind() == Int || v.Kind() == Float }

// kindRank returns the sort rank of the kind of v. Int and Float share a rank, and so do Array
// and Object.
func kindRank(v Value) int {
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

// compareValues orders values by the rank of their kind, then by content. All arrays and objects
// compare equal.
func compareValues(a, b Value) int { return chronological.compareValues(a, b) }

// compareValues is like the function of that name, but orders strings by o.
func (o stringOrder) compareValues(a, b Value) int {
	if by := kindRank(a) - kindRank(b); by != 0 {
		return by
	}
	switch a.Kind() {
	case Bool:
		return boolOrder(a.Bool()) - boolOrder(b.Bool())
	case Int, Float:
		return compareNumbers(a, b)
	case String:
		return o.compare(a.Str(), b.Str())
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

// CompareNumbers returns -1, 0 or +1 as a is less than, equal to or greater than b. It
// compares an Int with a Float exactly, without rounding either. Both must be numbers.
func CompareNumbers(a, b Value) int { return compareNumbers(a, b) }

// compareNumbers compares two numbers without rounding. An Int is compared with a Float's integer
// part first, and then with its fraction.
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
