package preserve

import (
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// none is the origin of an element that the change added.
const none = -1

// origins returns, for each element of after, the index of the element of before that it came from,
// or none. Elements have no identity, so it uses the best evidence first: equal content, then
// content that differs only in the order of arrays if the type reorders them, then a string or number that
// no other element has, then the position. DESIGN.md gives the exceptions for sets.
// It takes time linear in the size of the arrays, apart from sorting.
//
// guessed lists the elements of before for which equal content has not decided.
func origins(before, after []tree.Value, reorders bool) (origin, guessed []int) {
	a := alignment{before: before, after: after, origin: slices.Repeat([]int{none}, len(after)), used: make([]bool, len(before))}
	if len(before) == len(after) {
		// Probably an edit in place, which may have made an element equal to another.
		for i := range after {
			if after[i].Equal(before[i]) {
				a.pair(i, i)
			}
		}
	}
	byKey(&a, func(v tree.Value) string { return string(tree.AppendValue(nil, v)) })
	if reorders {
		byKey(&a, setHash)
	}
	if !a.complete() {
		guessed = a.unused()
		a.byLeaves(reorders)
	}
	a.byPosition()
	return a.origin, guessed
}

// sourcesOf is like origins, for the elements of a stored array and those of its round trip through the type.
// If the type reorders, it compares only what both can have, because a set may have no other evidence than equal content.
func sourcesOf(stored, known []tree.Value, reorders bool) (sources []int, guessed bool) {
	if !reorders {
		sources, _ = origins(stored, known, false)
		return sources, false // the type has kept the order
	}
	keys := make(map[string]bool)
	var collect func(tree.Value)
	collect = func(v tree.Value) {
		for key, member := range v.Members() {
			keys[strings.ToLower(key)] = true
			collect(member)
		}
		for _, element := range v.Elements() {
			collect(element)
		}
	}
	for _, v := range known {
		collect(v)
	}
	sources, undecided := origins(allReduced(stored, keys), allReduced(known, keys), true)
	return sources, len(undecided) > 0
}

// allReduced returns the values with only the fields that have one of the keys and are not zero.
// The keys are in lower case, because field names match regardless of case.
func allReduced(values []tree.Value, keys map[string]bool) []tree.Value {
	reduced := slices.Clone(values)
	for i, v := range values {
		switch v.Kind() {
		case tree.Array:
			reduced[i] = tree.ArrayValue(allReduced(children(v), keys)...)
		case tree.Object:
			members := make(map[string]tree.Value)
			for key, member := range v.Members() {
				if key = strings.ToLower(key); !keys[key] {
					continue
				}
				if rest := allReduced([]tree.Value{member}, keys)[0]; !isZero(rest) {
					members[key] = rest
				}
			}
			reduced[i] = tree.ObjectValue(members)
		}
	}
	return reduced
}

func isZero(v tree.Value) bool {
	return v.Kind() != tree.Link && v.Len() == 0 && v.Str() == "" && !v.Bool() && v.Int() == 0 && v.Float() == 0
}

// alignment pairs the elements of two arrays. Invariant: used[j] if and only if j is in origin.
type alignment struct {
	before, after []tree.Value
	origin        []int
	used          []bool
}

// pair records that after[i] came from before[j], unless either is already paired.
func (a *alignment) pair(i, j int) {
	if a.origin[i] == none && !a.used[j] {
		a.origin[i], a.used[j] = j, true
	}
}

// complete reports whether either array has no unpaired element left.
func (a *alignment) complete() bool {
	return !slices.Contains(a.origin, none) || !slices.Contains(a.used, false)
}

// unused returns the indexes of the unpaired elements of before.
func (a *alignment) unused() (indexes []int) {
	for j, used := range a.used {
		if !used {
			indexes = append(indexes, j)
		}
	}
	return indexes
}

// byKey pairs the elements that have equal keys, in order.
func byKey[K comparable](a *alignment, keyOf func(tree.Value) K) {
	equal := make(map[K][]int)
	for j, v := range a.before {
		if !a.used[j] {
			key := keyOf(v)
			equal[key] = append(equal[key], j)
		}
	}
	for i, v := range a.after {
		if a.origin[i] != none {
			continue
		}
		if key := keyOf(v); len(equal[key]) > 0 {
			a.pair(i, equal[key][0])
			equal[key] = equal[key][1:]
		}
	}
}

// byPosition pairs each run of unpaired elements with the unpaired run that followed the same
// element before, if both have the same length.
func (a *alignment) byPosition() {
	for i, j := 0, 0; i < len(a.after); {
		if a.origin[i] != none {
			i, j = i+1, a.origin[i]+1
			continue
		}
		n, m := 0, 0
		for i+n < len(a.after) && a.origin[i+n] == none {
			n++
		}
		for j+m < len(a.before) && !a.used[j+m] {
			m++
		}
		for k := 0; k < n && n == m; k++ {
			a.pair(i+k, j+k)
		}
		i += n
	}
}
