package preserve

import (
	"cmp"
	"hash/maphash"
	"math"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// nameWeight is the weight of a string or an ID. Any other number has the weight 1.
const nameWeight = 16

// leaf is a string or number that could identify an array's element.
type leaf struct {
	// field is a hash of the path inside the element, up to the first list. value is one of the remaining path and the value.
	field, value uint64
	weight       int
}

// leavesOf returns the leaves of each element. Their paths include positions in lists only if ordered is true.
func leavesOf(elements []tree.Value, ordered bool, ofString func(string) uint64) [][]leaf {
	join := func(a, b uint64) uint64 { return maphash.Comparable(hashSeed, [2]uint64{a, b}) }
	var found []leaf
	var visit func(v tree.Value, field, inList uint64, key string)
	visit = func(v tree.Value, field, inList uint64, key string) {
		switch {
		case v.Str() != "", v.Int() != 0 && strings.HasSuffix(strings.ToLower(key), "id"):
			found = append(found, leaf{field, join(inList, hashWith(v, ofString)), nameWeight})
		case v.Int() != 0 || v.Float() != 0:
			found = append(found, leaf{field, join(inList, setHash(v)), 1})
		}
		for key, member := range v.Members() {
			if inList == 0 {
				visit(member, join(field, hashString(key)), 0, key)
			} else {
				visit(member, field, join(inList, hashString(key)), key)
			}
		}
		for i, element := range v.Elements() {
			if !ordered {
				i = 0
			}
			visit(element, field, join(inList, uint64(i)), "")
		}
	}
	leaves := make([][]leaf, len(elements))
	for i, v := range elements {
		visit(v, 0, 0, "")
		leaves[i], found = slices.Clone(found), found[:0]
	}
	return leaves
}

// hashParts returns a hash of s that ignores the order of a joined list. Unlike hashWords, it tells addresses and dates apart.
func hashParts(s string) (sum uint64) {
	for part := range strings.FieldsFuncSeq(s, func(c rune) bool { return strings.ContainsRune(",;| ", c) }) {
		sum += hashString(part)
	}
	return sum
}

// holders maps a value to the index of the element that has it, or to none if several do.
type holders[K comparable] map[K]int

func (h holders[K]) add(value K, index int) {
	if other, exists := h[value]; exists && other != index {
		index = none
	}
	h[value] = index
}

// only returns the index of the only element that has the value, or none.
func (h holders[K]) only(value K) int {
	if index, exists := h[value]; exists {
		return index
	}
	return none
}

func holdersOf(elements [][]leaf) holders[leaf] {
	h := holders[leaf]{}
	for j, leaves := range elements {
		for _, l := range leaves {
			h.add(l, j)
		}
	}
	return h
}

// byLeaves pairs edited elements. The order of what may be a set counts only where nothing else tells elements apart.
func (a *alignment) byLeaves(reorders bool) {
	before, after := leavesOf(a.before, !reorders, hashParts), leavesOf(a.after, !reorders, hashParts)
	holder := holdersOf(before)
	for _, c := range a.candidates(before, after, holder) {
		// A number that is no ID may be equal by chance, so it counts for nothing alone if a string differs.
		if c.names > 0 || c.numbers >= nameWeight || !stringsDiffer(a.before[c.j], a.after[c.i]) {
			a.pair(c.i, c.j)
		}
	}
	if a.complete() {
		return
	}
	a.byCombination(before, after, holder)
	a.byOrder()
}

// byOrder pairs the former elements that differ only in the order of a list or of a string's parts.
func (a *alignment) byOrder() {
	contents, content := holders[uint64]{}, make([]uint64, len(a.before))
	for j, v := range a.before {
		content[j] = hashWith(v, hashParts)
		contents.add(content[j], j)
	}
	if len(contents) == len(a.before) {
		return
	}
	before, after := leavesOf(a.before, true, hashString), leavesOf(a.after, true, hashString)
	for _, c := range a.candidates(before, after, holdersOf(before)) {
		if contents.only(content[c.j]) == none && !stringsDiffer(a.before[c.j], a.after[c.i]) {
			a.pair(c.i, c.j)
		}
	}
}

// candidate measures what after[i] has in common with before[j], and with no other former element.
type candidate struct {
	i, j int
	// names counts the fields with strings or IDs. A part of a list counts as a fraction.
	names float64
	// numbers counts the other leaves.
	numbers int
}

// candidates returns the possible pairs of unpaired elements, with the best first. holder describes before.
func (a *alignment) candidates(before, after [][]leaf, holder holders[leaf]) []candidate {
	type field struct {
		element int
		path    uint64
	}
	sizes := make(map[field]float64)
	for j, leaves := range before {
		for _, l := range leaves {
			if !a.used[j] && l.weight == nameWeight {
				sizes[field{j, l.field}]++
			}
		}
	}
	var candidates []candidate
	for i, leaves := range after {
		if a.origin[i] != none {
			continue
		}
		matches := make(map[int]candidate)
		for _, l := range leaves {
			j := holder.only(l)
			if j == none || a.used[j] {
				continue
			}
			c := matches[j]
			if l.weight == nameWeight {
				c.names += 1 / sizes[field{j, l.field}]
			} else {
				c.numbers++
			}
			matches[j] = c
		}
		for j, c := range matches {
			// The fractions of a whole list must add up to 1.
			candidates = append(candidates, candidate{i, j, math.Round(c.names*1e6) / 1e6, c.numbers})
		}
	}
	distance := func(c candidate) int { return max(c.i-c.j, c.j-c.i) }
	slices.SortFunc(candidates, func(x, y candidate) int {
		return cmp.Or(cmp.Compare(y.names, x.names), y.numbers-x.numbers, distance(x)-distance(y), x.i-y.i, x.j-y.j)
	})
	return candidates
}

// byCombination pairs elements that only several leaves identify together, such as a host and a port.
// It skips a former element with a name of its own, which was probably removed.
func (a *alignment) byCombination(before, after [][]leaf, holder holders[leaf]) {
	isName := func(l leaf) bool { return l.weight == nameWeight && holder.only(l) != none }
	edited := a.editedFields(before, after)
	combinations := func(elements [][]leaf) holders[uint64] {
		h := holders[uint64]{}
		for i, leaves := range elements {
			sum, count := uint64(0), 0
			for _, l := range leaves {
				if !edited[l.field] {
					sum, count = sum+maphash.Comparable(hashSeed, l), count+1
				}
			}
			if count > 1 {
				h.add(sum, i)
			}
		}
		return h
	}
	former := combinations(before)
	for combination, i := range combinations(after) {
		if j := former.only(combination); i != none && j != none && !slices.ContainsFunc(before[j], isName) {
			a.pair(i, j)
		}
	}
}

// editedFields returns the fields whose leaves differ between the unpaired elements of the two arrays,
// in a way that the addition or the removal of elements does not explain.
func (a *alignment) editedFields(before, after [][]leaf) map[uint64]bool {
	gained, growth := make(map[leaf]int), len(after)-len(before)
	for j, leaves := range before {
		for _, l := range leaves {
			if !a.used[j] {
				gained[l]--
			}
		}
	}
	for i, leaves := range after {
		for _, l := range leaves {
			if a.origin[i] == none {
				gained[l]++
			}
		}
	}
	edited := make(map[uint64]bool)
	for l, n := range gained {
		if n < min(growth, 0) || n > max(growth, 0) {
			edited[l.field] = true
		}
	}
	return edited
}

// stringsDiffer reports whether two objects have different strings under one key.
func stringsDiffer(a, b tree.Value) bool {
	for key, member := range a.Members() {
		if other, _ := b.Get(key); member.Str() != other.Str() {
			return true
		}
	}
	return false
}
