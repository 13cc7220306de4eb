package tree

import (
	"bytes"
	"encoding/binary"
	"sort"
)

// maxScanned is the number of entries up to which a block has no directory, and a search reads each entry.
const maxScanned = 16

// directory finds the entries of a wide block without reading the others. It has the keyTag of each entry, and then
// the distance of each from the first entry, in 2 bytes.
type directory []byte

const directoryEntryBytes = 3

// keyTag is a hash of one byte. A collision costs only a comparison of keys.
func keyTag(key string) (tag byte) {
	for i := max(len(key)-16, 0); i < len(key); i++ {
		tag = tag*31 + key[i]
	}
	return tag
}

// directory returns the directory of b, which may be empty, and the offset of the first entry.
func (b block) directory() (d directory, first int) {
	at := b.skipNumber(sumBytes)
	first = at + 1 + int(b[at])*directoryEntryBytes
	return directory(b[at+1 : first]), first
}

func (d directory) len() int { return len(d) / directoryEntryBytes }

func (d directory) distances() []byte { return d[d.len():] }

func (d directory) distance(i int) int { return int(binary.LittleEndian.Uint16(d.distances()[2*i:])) }

// position returns the number of entries before the given distance.
func (d directory) position(distance int) int {
	return sort.Search(d.len(), func(i int) bool { return d.distance(i) >= distance })
}

// shift moves the entries from position i on by the given number of bytes.
func (d directory) shift(i, by int) {
	for rest := d.distances()[2*i:]; by != 0 && len(rest) >= 2; rest = rest[2:] {
		binary.LittleEndian.PutUint16(rest, binary.LittleEndian.Uint16(rest)+uint16(by))
	}
}

// find implements block.find.
func (d directory) find(b block, first int, key string) int {
	tags, tag := d[:d.len()], keyTag(key)
	for i := 0; ; i++ {
		skipped := bytes.IndexByte(tags[i:], tag)
		if skipped < 0 {
			return 0
		}
		i += skipped
		at := first + d.distance(i)
		if other, _ := b.text(at); other == key {
			return at
		}
	}
}

// withDirectory returns a copy of b, which has no directory, with one for its length entries.
func (b block) withDirectory(length int) block {
	first := b.first()
	indexed := make(block, len(b)+length*directoryEntryBytes)
	copy(indexed, b[:first])
	indexed[first-1] = byte(length)
	d, moved := indexed.directory()
	copy(indexed[moved:], b[first:])
	for i, at := 0, first; i < length; i++ {
		key, next := b.key(at)
		binary.LittleEndian.PutUint16(d.distances()[2*i:], uint16(at-first))
		d[i], at = keyTag(key), next
	}
	return indexed
}

// replaced returns a copy of b with the entry that consists of head and nested in place of the range [from, to).
// The entry may be empty, and the range has at most one. length is the resulting number of entries.
// A block that shrinks keeps its directory, so that one of about maxScanned entries does not build it again and again.
func (b block) replaced(from, to int, head, nested block, length int) block {
	d, first := b.directory()
	var scratch [maxKeptChildren * directoryEntryBytes]byte
	next, count := directory(scratch[:0]), first-len(d)-1
	if len(d) > 0 {
		i := d.position(from - first)
		j, added := i+min(to-from, 1), min(len(head), 1)
		if next = append(next, d[:i]...); added > 0 {
			key, _ := head.text(0)
			next = append(next, keyTag(key))
		}
		if next = append(next, d[j:d.len()+2*i]...); added > 0 { // the later tags and the earlier distances
			next = binary.LittleEndian.AppendUint16(next, uint16(from-first))
		}
		next = append(next, d.distances()[2*j:]...)
		next.shift(i+added, len(head)+len(nested)-(to-from))
	}
	b = bytes.Join([][]byte{b[:count+1], next, b[first:from], head, nested, b[to:]}, nil)
	if b[count] = byte(next.len()); len(d) == 0 && length > maxScanned {
		return b.withDirectory(length)
	}
	return b
}
