package tree

import (
	"encoding/binary"
	"math"
	"unsafe"
)

// The children of a small array or object of leaves are packed: they are stored as one block of
// bytes instead of one record each. That takes a quarter of the memory for a typical struct, and
// the garbage collector does not scan it. Whether children are packed depends only on their keys
// and values, so equal trees have equal memory estimates.
//
// The methods of children hide the difference. A record that they return for a packed leaf is a
// temporary copy without an owner or a digest, so its address does not identify the leaf.
const (
	maxPackedLeaves = 16
	// maxPackedBytes limits the logical size of the leaves. It bounds what a write copies, and what a
	// string that was read from a block keeps alive.
	maxPackedBytes = 512
)

// block is the encoding of packed leaves. Numbers are varints.
//
//	sum     16 bytes: the sum of the leaves' digests, or zero until it is computed
//	base    a revision
//	leaves  in key order, each with:
//	          the length of the key, and the key
//	          the length of the rest, doubled, plus 1 if metadata follows
//	          metadata: created, modified-created, version; omitted for version 1 created at base
//	          the value, as AppendValue writes it
//
// A block is immutable, except that a draft fills in the sum before it publishes the block.
type block []byte

const sumBytes = len(Digest{})

// scratchBytes is enough for a usual block or leaf to be encoded on the stack.
const scratchBytes = 320

func (c *children) block() block { return unsafe.Slice(c.packed, c.packedSize) }

// setBlock stores a copy of b, which has the given number of leaves.
func (c *children) setBlock(b block, length int) {
	c.root, c.packed, c.packedSize, c.length = nil, nil, 0, length
	if length > 0 {
		stored := make(block, len(b))
		copy(stored, b)
		c.packed, c.packedSize = &stored[0], uint16(len(b))
	}
}

// isPacked reports whether r, which may be nil, has packed children.
func (r *record) isPacked() bool { return r != nil && r.children != nil && r.children.packed != nil }

// hasPacked reports whether r has a packed leaf with the given key and value. It allocates nothing.
func (r *record) hasPacked(key string, v Value) bool {
	if !r.isPacked() {
		return false
	}
	leaf := r.children.item(key)
	return leaf.Exists() && leaf.Value().Equal(v)
}

// packable reports whether r can be part of a block. A link cannot, because resolving it needs its keys
// as a Path.
func (r *record) packable() bool { return r.isLeaf() && !r.isLink() }

// pack makes the sorted records the content of c if they can be packed, and reports whether it did.
func (c *children) pack(records []*record) bool {
	if len(records) == 0 || len(records) > maxPackedLeaves {
		return false
	}
	bytes := 0
	for _, r := range records {
		if !r.packable() {
			return false
		}
		bytes += r.totals().bytes
	}
	if bytes > maxPackedBytes {
		return false
	}
	var scratch [scratchBytes]byte
	base := records[0].created
	b := binary.AppendUvarint(scratch[:sumBytes], base)
	for _, r := range records {
		b = appendLeaf(b, r, base)
	}
	c.setBlock(b, len(records))
	return true
}

// packValue returns the packed children of a new item with the value v, or nil if they cannot be
// packed. Unlike pack, it needs no records.
func packValue(v Value, revision uint64) *children {
	if v.Len() == 0 || v.Len() > maxPackedLeaves {
		return nil
	}
	var scratch [scratchBytes]byte
	b := binary.AppendUvarint(scratch[:sumBytes], revision)
	leaf, sum := record{created: revision, modified: revision, version: 1}, totals{}
	for i := range v.Len() {
		if members := v.members(); members != nil {
			leaf.key, leaf.value = members[i].key, members[i].value
		} else {
			leaf.key, leaf.value = indexKey(i), v.elements()[i]
		}
		if sum.add(totals{}, leaf.totals()); leaf.value.Kind() >= Link || sum.bytes > maxPackedBytes {
			return nil
		}
		b = appendLeaf(b, &leaf, revision)
	}
	c := &children{totals: sum, newest: revision, array: v.Kind() == Array}
	c.setBlock(b, v.Len())
	return c
}

// putPacked implements put for packed children, whose totals must be up to date. It changes nothing
// and returns false if the result could not be packed.
func (c *children) putPacked(r *record) bool {
	var old record
	from, to := c.block().locate(r.key)
	length, bytes := c.length+1, c.bytes+r.totals().bytes
	if from < to {
		c.block().read(from, &old)
		length, bytes = c.length, bytes-old.totals().bytes
	}
	if !r.packable() || length > maxPackedLeaves || bytes > maxPackedBytes {
		return false
	}
	c.replacePacked(from, to, r, length)
	return true
}

// replacePacked replaces the leaf in the range [from, to) of the block, if the range is not empty, with
// r, if r is not nil. It updates a known sum, which is cheaper than hashing all leaves again.
func (c *children) replacePacked(from, to int, r *record, length int) {
	var scratch [scratchBytes]byte
	b := c.block()
	next := append(block(scratch[:0]), b[:from]...)
	if r != nil {
		base, _ := b.header()
		next = appendLeaf(next, r, base)
	}
	next = append(next, b[to:]...)
	if sum := b.sum(); sum != (digestSum{}) {
		if from < to {
			var old record
			b.read(from, &old)
			sum.subtract(old.packedDigest())
		}
		if r != nil {
			sum.add(r.packedDigest())
		}
		next.setSum(sum)
	}
	c.setBlock(next, length)
}

// expand returns a page with copies of the packed leaves.
func (c *children) expand(o *owner) *page {
	records := make([]*record, 0, c.length+1)
	for r := range c.all() {
		records = append(records, r)
	}
	return &page{owner: o, records: records}
}

func appendLeaf(b block, r *record, base uint64) block {
	var scratch [scratchBytes / 2]byte
	rest, explicit := scratch[:0], uint64(0)
	if r.created != base || r.modified != base || r.version != 1 {
		rest, explicit = r.appendMetadata(rest), 1
	}
	rest = AppendValue(rest, r.value)
	return append(binary.AppendUvarint(appendString(b, r.key), uint64(len(rest))<<1|explicit), rest...)
}

func (b block) sum() digestSum { return Digest(b[:sumBytes]).lanes() }

func (b block) setSum(sum digestSum) {
	binary.BigEndian.PutUint64(b, sum[0])
	binary.BigEndian.PutUint64(b[8:], sum[1])
}

// digestSum returns the sum of the leaves' digests. If the sum is missing, it computes and stores it.
func (b block) digestSum() digestSum {
	sum := b.sum()
	if sum == (digestSum{}) {
		var leaf record
		for at := b.first(); at < len(b); {
			at = b.read(at, &leaf)
			sum.add(leaf.packedDigest())
		}
		b.setSum(sum)
	}
	return sum
}

// packedDigest returns the digest of a packable leaf, without storing it.
func (r *record) packedDigest() digestSum {
	var scratch [scratchBytes / 2]byte
	return hash(r.appendDigestInput(scratch[:0], digestSum{})).lanes()
}

// number reads the varint at an offset, and returns it with the offset after it.
func (b block) number(at int) (uint64, int) {
	if b[at] < 0x80 {
		return uint64(b[at]), at + 1
	}
	return b.longNumber(at)
}

func (b block) longNumber(at int) (uint64, int) {
	n, size := binary.Uvarint(b[at:])
	return n, at + size
}

// text reads a string with its length. The string shares memory with b.
func (b block) text(at int) (string, int) {
	n, at := b.number(at)
	text := b[at : at+int(n)]
	return unsafe.String(unsafe.SliceData(text), len(text)), at + len(text)
}

// header returns the base revision and the offset of the first leaf.
func (b block) header() (base uint64, first int) { return b.number(sumBytes) }

// first returns the offset of the first leaf. The offset after the last one is len(b).
func (b block) first() int {
	_, first := b.header()
	return first
}

// key returns the key of the leaf at an offset, and the offset of the next leaf.
func (b block) key(at int) (key string, next int) {
	key, at = b.text(at)
	rest, at := b.number(at)
	return key, at + int(rest>>1)
}

// walk calls yield with a new copy of each leaf, until it returns false.
func (b block) walk(yield func(*record) bool) {
	for at, more := b.first(), true; more && at < len(b); {
		leaf := new(record)
		at = b.read(at, leaf)
		more = yield(leaf)
	}
}

// find returns the offset of the leaf with the given key, or 0.
func (b block) find(key string) int {
	for at := b.first(); at < len(b); {
		other, next := b.key(at)
		if other == key {
			return at
		}
		at = next
	}
	return 0
}

// locate returns the range of the leaf with the given key, or an empty range where it belongs.
func (b block) locate(key string) (from, to int) {
	if from = b.find(key); from != 0 {
		_, to = b.key(from)
		return from, to
	}
	for from = b.first(); from < len(b); from = to {
		var other string
		if other, to = b.key(from); CompareKeys(other, key) > 0 {
			break
		}
	}
	return from, from
}

// member returns the key and value of the leaf at an offset, and the offset of the next leaf.
func (b block) member(at int) (key string, value Value, next int) {
	key, at = b.text(at)
	rest, at := b.number(at)
	next = at + int(rest>>1)
	for range 3 * (rest & 1) {
		_, at = b.number(at)
	}
	return key, b.value(at), next
}

// read stores the leaf at an offset in r, which must be zero or the result of an earlier read. It
// returns the offset of the next leaf.
func (b block) read(at int, r *record) (next int) {
	r.key, at = b.text(at)
	rest, at := b.number(at)
	next = at + int(rest>>1)
	if rest&1 == 0 {
		r.created, _ = b.header()
		r.modified, r.version = r.created, 1
	} else {
		r.created, at = b.number(at)
		r.modified, at = b.number(at)
		r.modified += r.created
		r.version, at = b.number(at)
	}
	r.value = b.value(at)
	return next
}

func (b block) value(at int) Value {
	switch tag := b[at]; tag {
	case tagFalse, tagTrue:
		return BoolValue(tag == tagTrue)
	case tagInt:
		zigzag, _ := b.number(at + 1)
		return IntValue(int64(zigzag>>1) ^ -int64(zigzag&1))
	case tagFloat:
		return FloatValue(math.Float64frombits(binary.BigEndian.Uint64(b[at+1:])))
	case tagString:
		text, _ := b.text(at + 1)
		return StringValue(text)
	case tagBytes:
		text, _ := b.text(at + 1)
		return Value{num: uint64(len(text)), ref: bytesData(unsafe.StringData(text))}
	}
	return Value{}
}

// content implements record.content for packed children.
func (c *children) content() Value {
	b := c.block()
	if c.isArray() {
		elements := make([]Value, c.length)
		for i, at := 0, b.first(); at < len(b); i++ {
			_, elements[i], at = b.member(at)
		}
		return arrayOf(elements)
	}
	return objectOf(c.members())
}

// members returns the keys and values of packed children.
func (c *children) members() []member {
	b, members := c.block(), make([]member, c.length)
	for i, at := 0, b.first(); at < len(b); i++ {
		members[i].key, members[i].value, at = b.member(at)
	}
	return members
}

// sameRecord reports whether a and b, which may be nil, are one record, or copies of one packed leaf.
func sameRecord(a, b *record) bool {
	return a == b || a != nil && b != nil && a.isCopy() && b.isCopy() && a.key == b.key && equalIgnoringChildren(a, b)
}

// isCopy reports whether r, an item of a published tree, was read from a block.
func (r *record) isCopy() bool { return r.isLeaf() && r.digest == Digest{} }
