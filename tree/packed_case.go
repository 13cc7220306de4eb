package tree

import (
	"encoding/binary"
	"math/bits"
	"strings"
)

// caseBit is the bit in which the two cases of an ASCII letter differ.
const caseBit = 'a' - 'A'

// findAnyCase is like find for an ASCII key, but sets other instead if b has that key with a letter in the other case.
// A typed search calls it for each record, so it must take little longer than find.
func (b block) findAnyCase(key string) (found int, other bool) {
	d, at := b.directory()
	switch {
	case key == "":
		return b.find(key), false
	case d.len() > maxScanned:
		return d.findAnyCase(b, at, key)
	}
	initial := key[0] | caseBit
	for at < len(b) {
		n, next := int(b[at]), 0
		if n < 0x80 && b[at+1+n] < 0x80 { // as in block.key
			next = at + 2 + n + int(b[at+1+n]>>1)
		} else {
			var stored string
			stored, next = b.key(at)
			n = len(stored)
		}
		if n == len(key) && (n >= 0x80 || b[at+1]|caseBit == initial) {
			stored, _ := b.text(at)
			if stored == key {
				found = at
			} else if strings.EqualFold(stored, key) {
				return 0, true
			}
		} else if 0 < n && n < 0x80 && b[at+1] > max(initial, '9') { // only indexes are not sorted by their bytes
			break
		}
		at = next
	}
	return found, false
}

// findAnyCase implements block.findAnyCase for more than maxScanned entries. The case of a key does not affect the
// bits of its keyTag below caseBit, so it compares those, for 8 tags at once.
func (d directory) findAnyCase(b block, first int, key string) (found int, other bool) {
	const eachByte = 0x0101010101010101
	tags, count := eachByte*uint64(keyTag(key)), d.len()
	for from := 0; from < count; from += 8 {
		differences := (binary.LittleEndian.Uint64(d[from:]) ^ tags) & (eachByte * (caseBit - 1))
		for equal := (eachByte*caseBit - differences) & (eachByte * caseBit); equal != 0; equal &= equal - 1 {
			i := from + bits.TrailingZeros64(equal)/8
			if i >= count {
				break
			}
			at := first + d.distance(i)
			stored, _ := b.text(at)
			if stored == key {
				found = at
			} else if len(stored) == len(key) && strings.EqualFold(stored, key) {
				return 0, true
			}
		}
	}
	return found, false
}
