package preserve

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// none is the origin of an element that the change added.
const none = -1

// origins returns, for each element of after, the index of the element of before that it came from,
// or none. Elements have no identity, so it uses the best evidence first: equal content, then a
// string or number that no other element has, then the position. It takes time linear in the size
// of the arrays, apart from sorting.
func origins(before, after []tree.Value) []int {
	a := alignment{before: before, after: after, origin: slices.Repeat([]int{none}, len(after)), used: make([]bool, len(before))}
	if len(before) == len(after) {
		// Probably an edit in place, which may have made an element equal to another.
		for i := range after {
			if after[i].Equal(before[i]) {
				a.pair(i, i)
			}
		}
	}
	a.byContent()
	a.byUniqueLeaves()
	a.byPosition()
	return a.origin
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

// byContent pairs equal elements, in order.
func (a *alignment) byContent() {
	equal := make(map[string][]int)
	for j, v := range a.before {
		if !a.used[j] {
			key := string(tree.AppendValue(nil, v))
			equal[key] = append(equal[key], j)
		}
	}
	for i, v := range a.after {
		if a.origin[i] != none {
			continue
		}
		if key := string(tree.AppendValue(nil, v)); len(equal[key]) > 0 {
			a.pair(i, equal[key][0])
			equal[key] = equal[key][1:]
		}
	}
}

// byUniqueLeaves pairs edited elements by the leaves that only one element of before has, such as a
// name. The pairs with the most such leaves come first. A number that is no ID may be equal by chance,
// so it counts for less, and for nothing alone if a string differs.
func (a *alignment) byUniqueLeaves() {
	holder := make(map[leaf]int)
	for j, v := range a.before {
		leaves(v, "", func(l leaf, _ int) {
			if _, shared := holder[l]; shared {
				holder[l] = none
			} else {
				holder[l] = j
			}
		})
	}
	type candidate struct{ i, j, weight int }
	var candidates []candidate
	for i, v := range a.after {
		if a.origin[i] != none {
			continue
		}
		weights := make(map[int]int)
		leaves(v, "", func(l leaf, weight int) {
			if j, ok := holder[l]; ok && j != none {
				weights[j] += weight
			}
		})
		for j, weight := range weights {
			if weight >= nameWeight || !stringsDiffer(a.before[j], v) {
				candidates = append(candidates, candidate{i, j, weight})
			}
		}
	}
	distance := func(c candidate) int { return max(c.i-c.j, c.j-c.i) }
	slices.SortFunc(candidates, func(x, y candidate) int {
		return cmp.Or(y.weight-x.weight, distance(x)-distance(y), x.i-y.i, x.j-y.j)
	})
	for _, c := range candidates {
		a.pair(c.i, c.j)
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

// nameWeight is the weight of a string or an ID. Any other number has the weight 1.
const nameWeight = 16

// stringsDiffer reports whether two objects have different strings under one key.
func stringsDiffer(a, b tree.Value) bool {
	for key, member := range a.Members() {
		if other, _ := b.Get(key); member.Str() != other.Str() {
			return true
		}
	}
	return false
}

// leaf is an encoded leaf with its path inside an element.
type leaf struct{ path, value string }

// leaves visits the leaves of v that could identify it, with their weight as evidence.
func leaves(v tree.Value, path string, visit func(l leaf, weight int)) {
	switch {
	case v.Str() != "", v.Int() != 0 && strings.HasSuffix(strings.ToLower(path), "id"):
		visit(leaf{path, string(tree.AppendValue(nil, v))}, nameWeight)
	case v.Int() != 0 || v.Float() != 0:
		visit(leaf{path, string(tree.AppendValue(nil, v))}, 1)
	}
	for key, member := range v.Members() {
		leaves(member, path+"\x00"+key, visit)
	}
	for i, element := range v.Elements() {
		leaves(element, path+"\x00"+strconv.Itoa(i), visit)
	}
}
