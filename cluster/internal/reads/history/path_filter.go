package history

import (
	"hash/maphash"
	"math/bits"
	"slices"

	"example.com/gstate/tree"
)

// pathFilter is a Bloom filter of the paths that the changes of one segment write, and of the ancestors of those paths.
// Its length is a power of two. It is immutable once it is built.
type pathFilter []uint64

// pathRole says why a path is in a pathFilter.
type pathRole uint64

const (
	roleWritten pathRole = iota + 1
	roleAncestor
)

const (
	// With filterProbes bits for each path, and at most 1/filterFill of all bits set, a lookup errs in 0.4% of the cases or fewer.
	filterProbes, filterFill = 5, 3
	// A filter is built with a bit for each byte of its segment, up to maxFilterWords, and then shrunk.
	maxFilterWords = 16 << 10
	// maxFilteredMembers is the size up to which a merge counts as writes of its members, and not of the whole item.
	maxFilteredMembers = 4096
)

// filterWords returns the largest length that the filter of seg can have.
func filterWords(seg segment) int { return min(1<<bits.Len(uint(len(seg.body)/64)), maxFilterWords) }

// newPathFilter returns nil if it cannot decode a write. It works in *scratch, which it may replace. The result
// shares no memory with that.
func newPathFilter(seg segment, scratch *pathFilter) pathFilter {
	*scratch = append((*scratch)[:0], make(pathFilter, filterWords(seg))...)
	f := *scratch
	var writes []tree.EncodedWrite
	var keys [][]byte
	for change := range seg.changes() {
		var err error
		writes, _, err = change.split(writes[:0])
		for i := 0; i < len(writes) && err == nil; i++ {
			var depth int
			keys, depth, err = writes[i].AppendKeys(keys[:0], maxFilteredMembers)
			f.addWrite(keys[:depth], keys[depth:])
		}
		if err != nil {
			return nil
		}
	}
	return f.shrunk()
}

// addWrite adds a write of the given members of the item at path, or of that whole item if there are none.
func (f pathFilter) addWrite(path, members [][]byte) {
	hash := uint32(0)
	for _, key := range path {
		f.add(hash, roleAncestor)
		hash = joinHashes(hash, maphash.Bytes(pathSeed, key))
	}
	if len(members) == 0 {
		f.add(hash, roleWritten)
		return
	}
	f.add(hash, roleAncestor)
	for _, key := range members {
		f.add(joinHashes(hash, maphash.Bytes(pathSeed, key)), roleWritten)
	}
}

// mayAffect reports whether a write may be at p, above it or below it.
func (f pathFilter) mayAffect(p tree.Path) bool {
	hash := uint32(0)
	for _, key := range p {
		if f.has(hash, roleWritten) {
			return true
		}
		hash = childHash(hash, key)
	}
	return f.has(hash, roleWritten) || f.has(hash, roleAncestor)
}

// probe returns the position of one of the bits of a path. It is the same in a filter of half the length, modulo that length.
func (f pathFilter) probe(hash uint32, role pathRole, number int) (word int, bit uint64) {
	const golden = 0x9e3779b97f4a7c15
	high, low := bits.Mul64(uint64(hash)<<32|uint64(role)<<8|uint64(number), golden)
	mixed := (high ^ low) * golden >> 32
	return int(mixed>>6) & (len(f) - 1), 1 << (mixed & 63)
}

func (f pathFilter) add(hash uint32, role pathRole) {
	for number := range filterProbes {
		word, bit := f.probe(hash, role, number)
		f[word] |= bit
	}
}

func (f pathFilter) has(hash uint32, role pathRole) bool {
	for number := range filterProbes {
		word, bit := f.probe(hash, role, number)
		if f[word]&bit == 0 {
			return false
		}
	}
	return true
}

// shrunk lays the halves of f over each other for as long as the result is sparse enough. It overwrites f.
func (f pathFilter) shrunk() pathFilter {
	for half := len(f) / 2; half > 0; half /= 2 {
		set := 0
		for i := range half {
			set += bits.OnesCount64(f[i] | f[half+i])
		}
		if set*filterFill > half*64 {
			break
		}
		for i := range half {
			f[i] |= f[half+i]
		}
		f = f[:half]
	}
	return slices.Clone(f)
}
