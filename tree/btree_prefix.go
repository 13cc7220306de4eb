package tree

import (
	"math"
	"math/bits"
)

// prefixIndex is a search index for one page. It maps each key to a number made of the first bytes after
// the page's common prefix. The numbers are contiguous, so a search avoids a cache miss for each
// key compared.
//
// The index is built when its page is published, and is immutable while published. It has no pointers, so the
// garbage collector does not scan it.
type prefixIndex struct {
	// common[:length] is the common prefix of the page's keys, truncated so that the struct fits
	// the 576-byte size class. It is empty if any key is an array index, because those sort by
	// length first.
	length uint8
	common [63]byte
	// numbers has one cache line per row. Unused entries hold MaxUint64 as a sentinel.
	numbers [rowLength][rowLength]uint64
}

// rowLength is the square root of maxRecords+1.
const rowLength = 8

// prefixBytes is the number of key bytes that a number encodes.
const prefixBytes = 7

// newPrefixIndex builds the search index for a page's records.
func newPrefixIndex(records []*record) *prefixIndex {
	h := new(prefixIndex)
	h.length = uint8(copy(h.common[:], commonPrefix(records)))
	for i := range uint(maxRecords + 1) {
		if *h.at(i) = math.MaxUint64; i < uint(len(records)) {
			*h.at(i) = h.number(records[i].key)
		}
	}
	return h
}

// commonPrefix returns prefixIndex.common for a page's records.
func commonPrefix(records []*record) string {
	first := records[0].key
	if isIndex(first) {
		return ""
	}
	return first[:min(commonPrefixLen(first, records[len(records)-1].key), len(prefixIndex{}.common))]
}

// covers reports whether key can be added without changing the common prefix.
func (h *prefixIndex) covers(key string) bool {
	return h.length == 0 || !isIndex(key) && len(key) >= int(h.length) && key[:h.length] == string(h.common[:h.length])
}

// insert adds a key that h covers at position i, which makes n keys.
func (h *prefixIndex) insert(i, n int, key string) {
	for at := uint(n - 1); at > uint(i); at-- {
		*h.at(at) = *h.at(at - 1)
	}
	*h.at(uint(i)) = h.number(key)
}

// remove deletes the key at position i, which leaves n keys.
func (h *prefixIndex) remove(i, n int) {
	for at := uint(i); at <= uint(n); at++ {
		*h.at(at) = *h.at(at + 1)
	}
}

// at returns a pointer to the number of record i.
func (h *prefixIndex) at(i uint) *uint64 { return &h.numbers[i/rowLength%rowLength][i%rowLength] }

// search returns the range [low, high) of the page's n records that have the same number as key. An
// empty range is the insertion point. If whole is true, the number encodes all of key, so no other
// key shares it.
func (h *prefixIndex) search(key string, n int) (low, high int, whole bool) {
	if common := h.common[:h.length]; len(common) > 0 {
		switch begin := key[:min(len(key), len(common))]; {
		case isIndex(key):
			return 0, 0, false
		case begin == string(common):
		case begin < string(common):
			return 0, 0, false
		default:
			return n, n, false
		}
	}
	number := h.number(key)
	low = h.rank(number)
	for high = low; *h.at(uint(high)) == number; high++ {
	}
	return low, high, len(key)-int(h.length) <= prefixBytes
}

// rank returns how many numbers are less than number. It finds the row and then the
// position within it, without branches. A binary search would compare less, but
// would suffer serial cache misses and branch mispredictions.
func (h *prefixIndex) rank(number uint64) int {
	const last = rowLength - 1
	less := func(other uint64) uint64 {
		_, borrow := bits.Sub64(other, number, 0)
		return borrow
	}
	all := &h.numbers
	rows := less(all[0][last]) + less(all[1][last]) + less(all[2][last]) + less(all[3][last]) +
		less(all[4][last]) + less(all[5][last]) + less(all[6][last])
	row := &all[rows%rowLength]
	return int(rows*rowLength + less(row[0]) + less(row[1]) + less(row[2]) + less(row[3]) +
		less(row[4]) + less(row[5]) + less(row[6]))
}

// number encodes a key that starts with the common prefix. The encoding preserves order: a smaller
// number implies a smaller key.
func (h *prefixIndex) number(key string) uint64 {
	const other, longest = 1 << 63, 127 // array indexes sort first, by length
	if !isIndex(key) {
		rest := key[h.length:]
		return other | firstBytes(rest)>>8<<7 | uint64(min(len(rest), prefixBytes+1))
	}
	if len(key) >= longest {
		return longest << 56
	}
	return uint64(len(key))<<56 | firstBytes(key)>>8
}

// firstBytes returns the first 8 bytes of s, padded with zeros, as a big-endian integer.
func firstBytes(s string) (number uint64) {
	if len(s) >= 8 {
		return uint64(s[7]) | uint64(s[6])<<8 | uint64(s[5])<<16 | uint64(s[4])<<24 |
			uint64(s[3])<<32 | uint64(s[2])<<40 | uint64(s[1])<<48 | uint64(s[0])<<56
	}
	if n := len(s); n >= 4 { // the first four and the last four, which may overlap
		return fourBytes(s)<<32 | fourBytes(s[n-4:])<<(uint(64-8*n)%64)
	}
	for i := range len(s) {
		number |= uint64(s[i]) << (uint(56-8*i) % 64)
	}
	return number
}

func fourBytes(s string) uint64 {
	return uint64(uint32(s[3]) | uint32(s[2])<<8 | uint32(s[1])<<16 | uint32(s[0])<<24)
}

// commonPrefixLen returns the length of the common prefix of a and b.
func commonPrefixLen(a, b string) int {
	n := 0
	for n < min(len(a), len(b)) && a[n] == b[n] {
		n++
	}
	return n
}
