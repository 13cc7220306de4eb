package preserve

import (
	"cmp"
	"hash/maphash"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// This file is step 2 of the pairing in DESIGN.md: it pairs edited elements by the values that only one of them has.
// Throughout, i indexes the array after the edit, and j the array before it.

// nameWeight is the weight of a string or an ID. Any other number has the weight 1.
const nameWeight = 16

// digest is a pair of hashes of content and its path. loose ignores any order that may be a set's.
// For example, "p" has two exact hashes in {"l":["p","q"]} and {"l":["q","p"]}, but one loose hash if the type
// may reorder lists. The strings "p,q" and "q,p" always have one loose hash.
type digest struct{ exact, loose uint64 }

// leaf is a string or number that could identify an array's element.
type leaf struct {
	digest
	// list describes the outermost list around the leaf. It is zero if there is none.
	list digest
	// field is a hash of the path inside the element, up to that list.
	field  uint64
	weight int
}

func join(a, b uint64) uint64 { return maphash.Comparable(hashSeed, [2]uint64{a, b}) }

// leaves returns the leaves of each element. A list may be a set only if reorders is true.
// The pairs so far must have the same content, because they share their leaves.
func (a *alignment) leaves(reorders bool) (before, after [][]leaf) {
	var found []leaf
	of := func(v tree.Value) []leaf {
		found = appendLeaves(found[:0], v, digest{}, "", reorders)
		return slices.Clone(found)
	}
	before, after = make([][]leaf, len(a.before)), make([][]leaf, len(a.after))
	for j, v := range a.before {
		before[j] = of(v)
	}
	for i, v := range a.after {
		if j := a.origin[i]; j != none {
			after[i] = before[j]
		} else {
			after[i] = of(v)
		}
	}
	return before, after
}

// appendLeaves appends the leaves of v, whose path ends with key.
func appendLeaves(found []leaf, v tree.Value, path digest, key string, reorders bool) []leaf {
	if v.Str() != "" || v.Int() != 0 || v.Float() != 0 {
		l := leaf{digest: digest{join(path.exact, setHash(v)), join(path.loose, hashWith(v, hashParts))}, field: path.exact, weight: 1}
		if v.Str() != "" || v.Int() != 0 && strings.HasSuffix(strings.ToLower(key), "id") {
			l.weight = nameWeight
		}
		return append(found, l)
	}
	for key, member := range v.Members() {
		step := hashString(key)
		found = appendLeaves(found, member, digest{join(path.exact, step), join(path.loose, step)}, key, reorders)
	}
	start := len(found)
	for i, element := range v.Elements() {
		inner := digest{join(path.exact, uint64(i)), join(path.loose, 0)}
		if !reorders {
			inner.loose = inner.exact
		}
		found = appendLeaves(found, element, inner, "", reorders)
	}
	var list digest
	for _, l := range found[start:] {
		list = digest{list.exact + l.exact, list.loose + l.loose}
	}
	for k := start; k < len(found); k++ {
		found[k].list, found[k].field = list, path.exact
	}
	return found
}

// hashParts returns a hash of s that ignores the order of a joined list. Unlike hashWords, it tells addresses and dates apart.
func hashParts(s string) (sum uint64) {
	for part := range strings.FieldsFuncSeq(s, func(c rune) bool { return strings.ContainsRune(",;| ", c) }) {
		sum += hashString(part)
	}
	return sum
}

// holders maps a hash to the index of the element that has it, or to several.
type holders map[uint64]int

// several replaces the index if more than one element has a hash.
const several = -2

func (h holders) add(value uint64, index int) {
	if other, exists := h[value]; exists && other != index {
		index = several
	}
	h[value] = index
}

// only returns the index of the only element that has the value, or none if no element or several have it.
func (h holders) only(value uint64) int {
	if index, exists := h[value]; exists && index != several {
		return index
	}
	return none
}

// shared reports whether several elements have the value.
func (h holders) shared(value uint64) bool { return h[value] == several }

// holdersOf indexes the elements by one hash of each leaf. It omits zero hashes.
func holdersOf(elements [][]leaf, hashOf func(leaf) uint64) holders {
	h := holders{}
	for j, leaves := range elements {
		for _, l := range leaves {
			if hash := hashOf(l); hash != 0 {
				h.add(hash, j)
			}
		}
	}
	return h
}

// evidence holds the leaves of two arrays. Only listsAfter indexes after; the other holders index before.
type evidence struct {
	before, after                               [][]leaf
	exact, loose, exactLists, lists, listsAfter holders
	// sharing counts, by field, the former elements whose list another element also has.
	sharing map[uint64]int
	// named[j] is true if before[j] has a string or an ID of its own outside its lists.
	named []bool
}

func newEvidence(before, after [][]leaf) *evidence {
	e := &evidence{
		before: before, after: after, sharing: make(map[uint64]int), named: make([]bool, len(before)),
		exact:      holdersOf(before, func(l leaf) uint64 { return l.exact }),
		loose:      holdersOf(before, func(l leaf) uint64 { return l.loose }),
		exactLists: holdersOf(before, func(l leaf) uint64 { return l.list.exact }),
		lists:      holdersOf(before, func(l leaf) uint64 { return l.list.loose }),
		listsAfter: holdersOf(after, func(l leaf) uint64 { return l.list.loose }),
	}
	for j, leaves := range before {
		for k, l := range leaves {
			if l.weight == nameWeight && l.list == (digest{}) && e.loose.only(l.loose) == j {
				e.named[j] = true
			}
			if e.lists.shared(l.list.loose) && (k == 0 || leaves[k-1].field != l.field) {
				e.sharing[l.field]++
			}
		}
	}
	return e
}

// reliable reports whether l, which after[i] shares with before[j] alone, owes that to more than the order of a set.
func (e *evidence) reliable(l leaf, i, j int) bool {
	return e.uniqueInAnyPosition(l, j) || e.inUnchangedUniqueList(l, i, j)
}

// uniqueInAnyPosition reports whether only before[j] has the value of l, wherever in its list.
func (e *evidence) uniqueInAnyPosition(l leaf, j int) bool { return e.loose.only(l.loose) == j }

// inUnchangedUniqueList reports whether before[j] and after[i] have the same list around l, and no other element has it in any order.
func (e *evidence) inUnchangedUniqueList(l leaf, i, j int) bool {
	return e.exactLists.only(l.list.exact) == j && e.lists.only(l.list.loose) == j && e.listsAfter.only(l.list.loose) == i
}

// byLeaves pairs edited elements. The order of what may be a set counts last, and only for elements without a name.
func (a *alignment) byLeaves(reorders bool) {
	e := newEvidence(a.leaves(reorders))
	a.byReliableLeaves(e)
	if ordersDiffer := len(e.exactLists) > len(e.lists); ordersDiffer && !a.complete() {
		a.byCombination(e)
	}
	a.byOrderOfLists(e)
}

// byReliableLeaves pairs elements by the unique leaves that owe nothing to the order of a set.
func (a *alignment) byReliableLeaves(e *evidence) { a.byUniqueLeaves(e, e.reliable) }

// byOrderOfLists pairs the elements without a name by any unique leaf, which tells the two directions of a route apart.
func (a *alignment) byOrderOfLists(e *evidence) {
	a.byUniqueLeaves(e, func(_ leaf, _, j int) bool { return !e.named[j] })
}

// byUniqueLeaves pairs elements by the leaves that only one element of before has, and that counts accepts.
// The pairs with the most such leaves come first. A number that is no ID may be equal by chance,
// so it counts for less, and for nothing alone if a string differs.
func (a *alignment) byUniqueLeaves(e *evidence, counts func(l leaf, i, j int) bool) {
	// own is the weight without the fields in which most elements share a list, as they do with roles.
	type candidate struct{ i, j, own, weight int }
	var candidates []candidate
	for i, leaves := range e.after {
		if a.origin[i] != none {
			continue
		}
		matches := make(map[int]candidate)
		for _, l := range leaves {
			if j := e.exact.only(l.exact); j != none && !a.used[j] && counts(l, i, j) {
				c := candidate{i, j, matches[j].own, matches[j].weight + l.weight}
				if 2*e.sharing[l.field] <= len(e.before) {
					c.own += l.weight
				}
				matches[j] = c
			}
		}
		for j, c := range matches {
			if c.weight >= nameWeight || !stringsDiffer(a.before[j], a.after[i]) {
				candidates = append(candidates, c)
			}
		}
	}
	distance := func(c candidate) int { return max(c.i-c.j, c.j-c.i) }
	slices.SortFunc(candidates, func(x, y candidate) int {
		moreOwnNames := y.own/nameWeight - x.own/nameWeight
		moreWeight := y.weight - x.weight
		nearer := distance(x) - distance(y)
		earlierAfter, earlierBefore := x.i-y.i, x.j-y.j // these make the order total
		return cmp.Or(moreOwnNames, moreWeight, nearer, earlierAfter, earlierBefore)
	})
	for _, c := range candidates {
		a.pair(c.i, c.j)
	}
}

// byCombination pairs elements that only several leaves identify together, such as a host and a port.
// It skips a former element with a name of its own, which was probably removed.
func (a *alignment) byCombination(e *evidence) {
	before, after := e.before, e.after
	edited := a.editedFields(before, after)
	combinations := func(elements [][]leaf) holders {
		h := holders{}
		for i, leaves := range elements {
			sum, count := uint64(0), 0
			for _, l := range leaves {
				if !edited[l.field] {
					sum, count = sum+l.loose, count+1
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
		if j := former.only(combination); i != several && j != none && !e.named[j] {
			a.pair(i, j)
		}
	}
}

// editedFields returns the fields whose leaves differ between the unpaired elements of the two arrays,
// in a way that the addition or the removal of elements does not explain.
func (a *alignment) editedFields(before, after [][]leaf) map[uint64]bool {
	type content struct{ field, value uint64 }
	gained, growth := make(map[content]int), len(after)-len(before)
	for j, leaves := range before {
		for _, l := range leaves {
			if !a.used[j] {
				gained[content{l.field, l.loose}]--
			}
		}
	}
	for i, leaves := range after {
		for _, l := range leaves {
			if a.origin[i] == none {
				gained[content{l.field, l.loose}]++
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
