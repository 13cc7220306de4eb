package history

import (
	"hash/maphash"
	"iter"
	"slices"

	"example.com/gstate/tree"
)

// pathIndex finds the changes of one segment that may overlap a scope. It is immutable.
type pathIndex struct {
	// offsets has the position of each change in the segment's body.
	offsets []uint32
	// written lists the changes by the paths of their writes, and below by the ancestors of those paths.
	written, below postings
}

// postings is a sorted list. Each element has the hash of a path in its upper half, and the number of a change in the lower.
type postings []uint64

// appendChanges appends the numbers of the changes that are listed for a hash.
func (p postings) appendChanges(dst []uint32, hash uint32) []uint32 {
	for i, _ := slices.BinarySearch(p, uint64(hash)<<32); i < len(p) && uint32(p[i]>>32) == hash; i++ {
		dst = append(dst, uint32(p[i]))
	}
	return dst
}

var pathSeed = maphash.MakeSeed()

// childHash returns the hash of a path, given that of its parent. The root's hash is 0.
func childHash(parent uint32, key string) uint32 {
	return joinHashes(parent, maphash.String(pathSeed, key))
}

// joinHashes is like childHash, given the hash of the key.
func joinHashes(parent uint32, key uint64) uint32 { return parent*31 + uint32(key) }

// newPathIndex returns nil if it cannot decode a path.
func newPathIndex(seg segment) *pathIndex {
	x, offset := new(pathIndex), 0
	var few [4]tree.EncodedWrite
	for change := range seg.changes() {
		number := uint64(len(x.offsets))
		x.offsets, offset = append(x.offsets, uint32(offset)), offset+lengthBytes+len(change.data)
		writes, _, err := change.split(few[:0])
		if err != nil {
			return nil
		}
		for _, write := range writes {
			path, err := write.Path()
			if err != nil {
				return nil
			}
			hash := uint32(0)
			for _, key := range path {
				x.below, hash = append(x.below, uint64(hash)<<32|number), childHash(hash, key)
			}
			x.written = append(x.written, uint64(hash)<<32|number)
		}
	}
	for _, list := range []*postings{&x.written, &x.below} {
		slices.Sort(*list)
		*list = slices.Clone(slices.Compact(*list))
	}
	return x
}

func (x *pathIndex) memory() int64 { return int64(4*cap(x.offsets) + 8*(cap(x.written)+cap(x.below))) }

// changes returns an iterator, in order, over at least those changes of the indexed segment that have a write
// which overlaps a normal scope. A nil index yields all changes.
func (x *pathIndex) changes(seg segment, scope Scope) iter.Seq[storedChange] {
	if x == nil {
		return seg.changes()
	}
	var numbers []uint32
	for _, path := range scope {
		hash := uint32(0)
		for _, key := range path {
			numbers, hash = x.written.appendChanges(numbers, hash), childHash(hash, key)
		}
		if numbers = x.below.appendChanges(x.written.appendChanges(numbers, hash), hash); len(numbers) >= len(x.offsets) {
			return seg.changes()
		}
	}
	slices.Sort(numbers)
	numbers, offsets := slices.Compact(numbers), x.offsets
	return func(yield func(storedChange) bool) {
		for _, number := range numbers {
			if data, _, _ := cutField(seg.body[offsets[number]:]); !yield(storedChange{seg.after + 1 + uint64(number), data}) {
				return
			}
		}
	}
}
