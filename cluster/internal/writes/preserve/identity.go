package preserve

import (
	"cmp"
	"hash/maphash"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"

	"example.com/gstate/tree"
)

// nameWeight is the weight of a string or an ID. Any other number has the weight 1.
const nameWeight = 16

// leaf is a string or number that could identify an array's element.
type leaf struct {
	// field is the path inside the element, up to the first list. inList is the rest of the path.
	field, inList string
	// value is a hash of the value. words is one that ignores the order of a string's parts.
	value, words uint64
	weight       int
}

// unordered returns what remains of l if its list or string is a set.
func (l leaf) unordered() leaf { return leaf{field: l.field, words: l.words} }

// leavesOf returns the leaves of each element. If the type reorders, their paths have no positions.
func leavesOf(elements []tree.Value, reorders bool) [][]leaf {
	var found []leaf
	var visit func(v tree.Value, field, inList, key string)
	visit = func(v tree.Value, field, inList, key string) {
		switch {
		case v.Str() != "":
			found = append(found, leaf{field, inList, setHash(v), hashParts(v.Str()), nameWeight})
		case v.Int() != 0 && strings.HasSuffix(strings.ToLower(key), "id"):
			found = append(found, leaf{field, inList, setHash(v), setHash(v), nameWeight})
		case v.Int() != 0 || v.Float() != 0:
			found = append(found, leaf{field, inList, setHash(v), setHash(v), 1})
		}
		for key, member := range v.Members() {
			if inList == "" {
				visit(member, field+separator+key, "", key)
			} else {
				visit(member, field, inList+separator+key, key)
			}
		}
		for i, element := range v.Elements() {
			if reorders {
				i = 0
			}
			visit(element, field, inList+separator+strconv.Itoa(i), "")
		}
	}
	leaves := make([][]leaf, len(elements))
	for i, v := range elements {
		visit(v, "", "", "")
		leaves[i], found = found, nil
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

// evidence says which leaves identify the elements of an array.
type evidence struct {
	exact, unordered holders[leaf]
	// names has the fields in which at least three quarters of the elements have strings or IDs, and share none.
	// It gives the number of those leaves by the index of each such element.
	names map[string]map[int]int
}

func evidenceOf(elements [][]leaf) evidence {
	e := evidence{holders[leaf]{}, holders[leaf]{}, make(map[string]map[int]int)}
	for j, leaves := range elements {
		for _, l := range leaves {
			e.exact.add(l, j)
			e.unordered.add(l.unordered(), j)
			if l.weight < nameWeight {
				continue
			}
			if e.names[l.field] == nil {
				e.names[l.field] = make(map[int]int)
			}
			e.names[l.field][j]++
		}
	}
	for j, leaves := range elements {
		for _, l := range leaves {
			if l.weight == nameWeight && e.unordered.only(l.unordered()) == none {
				delete(e.names[l.field], j)
			}
		}
	}
	maps.DeleteFunc(e.names, func(_ string, counts map[int]int) bool { return 4*len(counts) < 3*len(elements) })
	return e
}

// score measures what an edited element has in common with one former element, and with no other.
type score struct {
	// names counts the fields of evidence.names. A part of a list counts as a fraction.
	names float64
	// weight is the sum for the other leaves.
	weight int
}

// scores compares an edited element with the former ones, by their index.
func (e evidence) scores(leaves []leaf) map[int]score {
	scores := make(map[int]score)
	for _, l := range leaves {
		j := e.exact.only(l)
		if j == none || len(e.names) > 0 && e.unordered.only(l.unordered()) == none {
			continue
		}
		s := scores[j]
		if count := e.names[l.field][j]; count > 0 && l.weight == nameWeight {
			s.names += 1 / float64(count)
		} else {
			s.weight += l.weight
		}
		scores[j] = s
	}
	return scores
}

// byLeaves pairs edited elements by the leaves that only one element of before has, with the best scores first.
// A number that is no ID may be equal by chance, so it counts for nothing alone if a string differs.
func (a *alignment) byLeaves(reorders bool) {
	before, after := leavesOf(a.before, reorders), leavesOf(a.after, reorders)
	e := evidenceOf(before)
	type candidate struct {
		i, j int
		score
	}
	var candidates []candidate
	for i, leaves := range after {
		if a.origin[i] != none {
			continue
		}
		for j, s := range e.scores(leaves) {
			if s.names > 0 || s.weight >= nameWeight || !stringsDiffer(a.before[j], a.after[i]) {
				s.names = math.Round(s.names*1e6) / 1e6 // the fractions of a whole list must add up to 1
				candidates = append(candidates, candidate{i, j, s})
			}
		}
	}
	distance := func(c candidate) int { return max(c.i-c.j, c.j-c.i) }
	slices.SortFunc(candidates, func(x, y candidate) int {
		return cmp.Or(cmp.Compare(y.names, x.names), y.weight-x.weight, distance(x)-distance(y), x.i-y.i, x.j-y.j)
	})
	for _, c := range candidates {
		a.pair(c.i, c.j)
	}
	if len(e.names) == 0 {
		a.byCombination(before, after)
	}
}

// byCombination pairs elements that only several leaves identify together, such as a host and a port.
func (a *alignment) byCombination(before, after [][]leaf) {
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
		if j := former.only(combination); i != none && j != none {
			a.pair(i, j)
		}
	}
}

// editedFields returns the fields whose leaves differ between the unpaired elements of the two arrays,
// in a way that the addition or the removal of elements does not explain.
func (a *alignment) editedFields(before, after [][]leaf) map[string]bool {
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
	edited := make(map[string]bool)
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
