package tree

import "slices"

const (
	// noEntry and linkedEntry are the keys that are no hashes.
	noEntry, linkedEntry = 0, 1
	// maxEntryKeys limits the keys that an entry has for one alternative, because each change of the entry computes them all.
	// A set that would exceed it is large.
	maxEntryKeys = 256
	// In the input of a key, tagMissing stands for a missing field or member, and tagLarge for a large set.
	// No equivalence key begins with either.
	tagMissing, tagLarge = 0xfe, 0xfd
)

// keySum is the FNV-1a hash of the values of some fields. A collision only puts an entry on a route that does not need it.
type keySum uint64

const emptyKeySum keySum = 14695981039346656037

func (s keySum) withByte(b byte) keySum { return (s ^ keySum(b)) * 1099511628211 }

func (s keySum) withBytes(bytes []byte) keySum {
	for _, b := range bytes {
		s = s.withByte(b)
	}
	return s
}

func (s keySum) withValue(v Value) keySum {
	var buf [64]byte
	return s.withBytes(Internals.AppendEquivalenceKey(v, buf[:0]))
}

func (s keySum) withField(f operandValue) keySum {
	if !f.exists {
		return s.withByte(tagMissing)
	}
	return s.withValue(f.value)
}

func (s keySum) key() uint64 { return max(uint64(s), linkedEntry+1) }

func sortedKeys(keys []uint64) []uint64 {
	slices.Sort(keys)
	return slices.Compact(keys)
}

// appendRequiredKeys appends the keys of which an entry that satisfies a has one.
func (a alternative) appendRequiredKeys(keys []uint64) []uint64 {
	sums := []keySum{a.first}
	for _, t := range a.terms {
		var combined []keySum
		for _, sum := range sums {
			for _, v := range t.required {
				combined = append(combined, sum.withValue(v))
			}
			if t.set {
				combined = append(combined, sum.withByte(tagLarge))
			}
		}
		sums = combined
	}
	for _, sum := range sums {
		keys = append(keys, sum.key())
	}
	return keys
}

// isMember reports whether a child of a set, which may be nil, counts as a member. A link does, because its target may be true.
func isMember(child *record) bool { return child != nil && (child.isLink() || isTrue(child.value())) }

// hasMember is like isMember for the child of the set of an entry that t requires. It does not copy a packed set.
func (t *routeTerm) hasMember(e *evaluation, entry *record) bool {
	followed := len(*e.followed)
	f := t.member.find(e, entry)
	if f.link != nil {
		*e.followed = (*e.followed)[:followed] // the key does not depend on the target
		return true
	}
	return f.exists && isTrue(f.value)
}

// keyOf returns a key of an entry, which may be nil. That key is one of r if the entry is on r. keyOf looks up only
// the members that r requires, so the size of a set does not matter. e comes from newKeyEvaluation.
func (r *Route) keyOf(e *evaluation, entry *record) uint64 {
	key := uint64(noEntry)
	if entry == nil {
		return key
	}
	*e.followed = (*e.followed)[:0]
	for _, a := range r.alternatives {
		sum := a.first
		for i := range a.terms {
			switch t := &a.terms[i]; {
			case !t.set:
				sum = sum.withField(t.field.find(e, entry))
			case t.hasMember(e, entry):
				sum = sum.withValue(t.required[0])
			default:
				sum = sum.withByte(tagMissing)
			}
		}
		if key == noEntry || !r.has(key) {
			key = sum.key()
		}
	}
	if r.followedLink(e) {
		return linkedEntry
	}
	return key
}

// allKeys returns the sorted keys of an entry, in buffer if they fit, and whether the entry has a large set.
// Only a nil entry has no key. e comes from newKeyEvaluation.
func (r *Route) allKeys(buffer []uint64, e *evaluation, entry *record) (keys []uint64, large bool) {
	keys = buffer[:0]
	if entry == nil {
		return keys, false
	}
	*e.followed = (*e.followed)[:0]
	var few [16]keySum
	for i, a := range r.alternatives {
		if r.repeatsAxis(i) {
			continue
		}
		sums := append(few[:0], a.first)
		for _, t := range a.terms {
			f := t.field.find(e, entry)
			switch set := f.unbuilt; {
			case !t.set:
				for j := range sums {
					sums[j] = sums[j].withField(f)
				}
			// The keys of a respelled set need not be the names of its members, so it counts as large.
			case set != nil && set.contents.len() > maxEntryKeys/len(sums), t.field.respelled(entry):
				sums, large = withTag(sums, tagLarge), true
			default:
				sums = withMembers(sums, set)
			}
		}
		for _, sum := range sums {
			keys = append(keys, sum.key())
		}
	}
	if r.followedLink(e) {
		return append(keys[:0], linkedEntry), false
	}
	return sortedKeys(keys), large
}

// sameFields reports whether two entries, which may be nil, certainly have the same keys. e comes from newKeyEvaluation.
func (r *Route) sameFields(e *evaluation, x, y *record) bool {
	if x == nil || y == nil {
		return false
	}
	*e.followed = (*e.followed)[:0]
	for _, a := range r.alternatives {
		for _, t := range a.terms {
			was, is := t.field.find(e, x), t.field.find(e, y)
			if t.set && (!sameRecord(was.unbuilt, is.unbuilt) || t.field.respelled(x) || t.field.respelled(y)) ||
				!t.set && a.first.withField(was) != a.first.withField(is) {
				return false
			}
		}
	}
	return len(*e.followed) == 0
}

func withTag(sums []keySum, tag byte) []keySum {
	for i := range sums {
		sums[i] = sums[i].withByte(tag)
	}
	return sums
}

// withMembers replaces each sum by one for each member of set, which may be nil.
func withMembers(sums []keySum, set *record) []keySum {
	if set == nil {
		return withTag(sums, tagMissing)
	}
	combined := make([]keySum, 0, len(sums)*set.contents.len())
	for child := range set.contents.all() {
		if isMember(child) {
			for _, sum := range sums {
				combined = append(combined, sum.withValue(StringValue(child.key)))
			}
		}
	}
	if len(combined) == 0 {
		return withTag(sums, tagMissing)
	}
	return combined
}

func newKeyEvaluation() *evaluation { return &evaluation{root: noItems.root, followed: new([]Path)} }

// followedLink reports whether the values that e has found depend on the target of a link.
func (r *Route) followedLink(e *evaluation) bool { return len(*e.followed) > 0 && !r.typed }

// has reports whether key is one of the keys of r.
func (r *Route) has(key uint64) bool {
	_, found := slices.BinarySearch(r.Keys, key)
	return found
}
