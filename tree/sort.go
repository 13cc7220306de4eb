package tree

import (
	"cmp"
	"math/bits"
	"slices"
	"strings"
)

// sorter puts candidates into the order of a selection.
//
// A comparison follows several pointers and may parse two timestamps, so the sorter avoids most comparisons. It copies
// one digit of each candidate's radixKey into a flat array, sorts that array, and repeats this with the next digit
// or field for each group that ties. It charges no work, and leaves the order undefined once e has stopped.
type sorter struct {
	*selection
	e *evaluation
	// byPosition orders candidates with equal fields by their position in the input, instead of by name.
	byPosition bool
	slots      []sortSlot // reused by successive sorts
}

// sortSlot stands for the candidate at a position of the input. builderMemory and rankedMemory cover its 16 bytes.
type sortSlot struct {
	digit    digit
	position int
}

const (
	// fewCandidates is the length up to which comparisons are cheaper than digits.
	fewCandidates = 8
	// fewSlots is the length up to which an insertion sort of digits is cheaper than buckets.
	fewSlots = 32
	// maxDigits bounds the passes over keys of which each digit separates only a few.
	maxDigits = 12
)

// compare orders two candidates. It returns 0 if their positions decide.
func (s *sorter) compare(a, b *candidate) int {
	if !s.e.running() {
		return 0
	}
	if by := s.compareFields(a, b, s.e.stringOrder()); by != 0 || s.byPosition {
		return by
	}
	return s.compareNames(*a, *b)
}

// sortCandidates sorts list in place. at returns the candidate in list[i].
func sortCandidates[T any](s *sorter, list []T, at func(i int) *candidate) {
	less := func(i, j int) bool { return s.compare(at(i), at(j)) < 0 }
	// Keys often grow with a time or a counter, so many lists are reversed, or sorted but for a few
	// candidates. An insertion sort finishes those and short lists, and soon gives up on any other.
	sorted := min(1, len(list))
	for sorted < len(list) && less(sorted, sorted-1) {
		sorted++
	}
	slices.Reverse(list[:sorted])
	for moves := 0; sorted < len(list) && (moves <= sorted/2 || len(list) <= fewCandidates); sorted++ {
		for i := sorted; i > 0 && less(i, i-1); i-- {
			list[i], list[i-1] = list[i-1], list[i]
			moves++
		}
	}
	if sorted == len(list) {
		return
	}
	if len(s.slots) < len(list) {
		s.slots = make([]sortSlot, len(list))
	}
	slots := s.slots[:len(list)]
	for i := range slots {
		slots[i].position = i
	}
	s.sortGroup(slots, at, 0, 0, maxDigits)
	permute(list, slots)
}

// sortGroup sorts slots whose candidates tie in the fields before column, and in the first offset bytes of that
// column's key.
func (s *sorter) sortGroup(slots []sortSlot, at func(int) *candidate, column, offset, digitsLeft int) {
	if column == len(s.sortBy) || len(slots) == 2 || digitsLeft == 0 || s.sortBy[column].by.ownOrder() != nil {
		// The input is usually in the order of the names, so that ties then take one comparison each.
		for i := range slots {
			slots[i].digit = digit(slots[i].position)
		}
		if s.sortByDigit(slots); column < len(s.sortBy) || !s.byPosition {
			slices.SortFunc(slots, func(a, b sortSlot) int {
				return cmp.Or(s.compare(at(a.position), at(b.position)), a.position-b.position)
			})
		}
		return
	}
	if offset >= radixHead {
		offset += s.commonBytes(slots, at, column, offset)
	}
	var key radixKey
	var invert digit
	if s.sortBy[column].descending {
		invert = ^invert
	}
	for i := 0; i < len(slots) && s.e.running(); i++ {
		key.set(at(slots[i].position), column, s.e.stringOrder())
		slots[i].digit = key.digitAt(offset) ^ invert
	}
	s.sortByDigit(slots)
	for len(slots) > 0 && s.e.running() {
		first, n := slots[0], 1
		for n < len(slots) && slots[n].digit == first.digit {
			n++
		}
		switch {
		case n == 1:
		case (first.digit ^ invert).continues():
			s.sortGroup(slots[:n], at, column, offset+digitBytes, digitsLeft-1)
		case at(first.position).by[column].Kind() == Link:
			s.sortGroup(slots[:n], at, column, 0, 0)
		default:
			s.sortGroup(slots[:n], at, column+1, 0, digitsLeft-1)
		}
		slots = slots[n:]
	}
}

// sortByDigit is an unstable radix sort in place. It distributes the slots by the first 8 bits in which they differ.
func (s *sorter) sortByDigit(slots []sortSlot) {
	if len(slots) <= fewSlots {
		for next := range slots {
			for i := next; i > 0 && slots[i].digit < slots[i-1].digit; i-- {
				slots[i], slots[i-1] = slots[i-1], slots[i]
			}
		}
		return
	}
	var differing digit
	for _, slot := range slots {
		differing |= slot.digit ^ slots[0].digit
	}
	if differing == 0 || !s.e.running() {
		return
	}
	shift := uint(max(bits.Len64(uint64(differing))-8, 0))
	var size, free [256]int32 // of each bucket; free is its first slot that is not in place yet
	for _, slot := range slots {
		size[byte(slot.digit>>shift)]++
	}
	for b := 1; b < len(free); b++ {
		free[b] = free[b-1] + size[b-1]
	}
	var end int32
	for b := range size {
		for end += size[b]; free[b] < end; {
			slot := &slots[free[b]]
			to := &free[byte(slot.digit>>shift)]
			*slot, slots[*to] = slots[*to], *slot
			*to++
		}
		if size[b] > 1 {
			s.sortByDigit(slots[end-size[b] : end])
		}
	}
}

// commonBytes returns how many bytes all keys share from offset, which must be beyond their heads.
func (s *sorter) commonBytes(slots []sortSlot, at func(int) *candidate, column, offset int) int {
	var key radixKey
	var common string
	for i, slot := range slots {
		key.set(at(slot.position), column, s.e.stringOrder())
		if rest := key.rest[offset-key.length:]; i == 0 {
			common = rest
		} else if !strings.HasPrefix(rest, common) {
			common = common[:commonPrefixLen(rest, common)]
		}
		if common == "" || !s.e.running() {
			return 0
		}
	}
	return len(common)
}

// permute moves the element at slots[i].position to list[i], for every i. It overwrites the positions.
func permute[T any](list []T, slots []sortSlot) {
	for start := range slots {
		first, to := list[start], start
		for from := slots[to].position; from != start; from = slots[to].position {
			list[to], slots[to].position = list[from], to
			to = from
		}
		list[to], slots[to].position = first, to
	}
}
