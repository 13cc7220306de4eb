package tree

import "encoding/binary"

// entry is a parsed entry of a block. Unlike a record, it leaves the key and the content encoded. A leaf has
// the same encoding in a block, in the input of its digest and in a stream, so these can copy the bytes.
type entry struct {
	// The entry is the range [from, to) of its block, its encoded key ends at keyEnd, and its content begins at content.
	from, keyEnd, content, to  int
	created, modified, version uint64
}

// parse stores the entry at an offset in e. base is the base revision of b.
func (b block) parse(at int, base uint64, e *entry) {
	e.from = at
	n, at := b.number(at)
	e.keyEnd = at + int(n)
	n, at = b.number(e.keyEnd)
	if e.to = at + int(n>>1); n&1 == 0 {
		e.content, e.created, e.modified, e.version = at, base, base, 1
		return
	}
	n, at = b.number(at)
	e.created = n ^ base
	n, at = b.number(at)
	e.modified = e.created + n
	e.version, e.content = b.number(at)
}

// appendOverwritten appends the entry that results if the leaf v, which is not a link, is written at revision over
// the leaf e of old. The result is that of record.touch and appendEntry.
func appendOverwritten(b, old block, e *entry, base uint64, v Value, revision uint64) block {
	version := e.version
	if e.modified != revision {
		version++
	}
	b = append(append(b, old[e.from:e.keyEnd]...), 0)
	rest, explicit := len(b), uint64(0)
	if e.created != base || revision != base || version != 1 {
		b = binary.AppendUvarint(b, e.created^base)
		b = binary.AppendUvarint(b, revision-e.created)
		b, explicit = binary.AppendUvarint(b, version), 1
	}
	b = Internals.AppendValue(b, v)
	length := uint64(len(b)-rest)<<1 | explicit
	if length < 0x80 {
		b[rest-1] = byte(length)
		return b
	}
	b = append(b, 0) // within keepLimits, the length takes at most two bytes
	copy(b[rest+1:], b[rest:])
	binary.PutUvarint(b[rest-1:], length)
	return b
}
