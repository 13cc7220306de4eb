package tree

import "unsafe"

// contents is what a record holds: the value of a leaf, or the children of an array or object in CompareKeys
// order, with totals over all descendants. Both use the same 32 bytes, so only a parent with a B-tree
// needs a second struct. The zero value is the leaf null.
//
// The type of ref depends on stored:
//
//	stored                          ref                         length of the data
//	Null, Bool, Int, Float          nil
//	String, Bytes, Link             the pointer of the Value    newest
//	storedEmpty                     nil
//	storedPacked                    the first byte of a block   packedSize, at least 1
//	storedPaged                     a *pagedChildren, not nil
//
// These invariants keep that safe:
//
//   - Only this file reads ref, or writes ref, stored and packedSize. It changes the three together, and
//     dereferences ref only as the type that it was converted from. packedSize is 0 unless the children are
//     packed, so block returns no bytes for any other ref.
//   - ref is always an ordinary pointer, which the garbage collector follows. No number is stored in it, no
//     pointer is stored in a number, and there is no pointer arithmetic. A block is never empty, so its
//     address is not the end of an allocation. The pointer of an empty Value may be nil, and is never dereferenced.
//   - The contents of a leaf are replaced as a whole, because newest is the length of its data. Code that
//     modifies children must first make sure that the record is not a leaf. For reading, a leaf has no
//     children and zero totals.
//   - An assignment shares the pagedChildren. Use clone for a copy that will be modified.
type contents struct {
	ref        unsafe.Pointer
	newest     uint64      // latest revision that changed the record or a descendant; for a leaf, Value.num
	small      smallTotals // unless the children are paged
	packedSize uint16
	length     uint8 // number of direct children, unless they are paged
	inner      uint8 // the greatest span of a packed child; 0 if all are leaves
	stored     storage
	array      bool // written as an array; see isArray
}

// storage is the Kind of a leaf, or the way in which the children of an array or object are stored.
type storage uint8

const (
	storedEmpty  = storage(Array) + iota // no children
	storedPacked                         // in a block; see packed.go
	storedPaged                          // in a B-tree
)

// pagedChildren are children in a B-tree. They are copied and owned together with their record.
type pagedChildren struct {
	root   *page
	totals totals
	length int
}

// smallTotals are totals within keepLimits, which allow no link.
//
// A put that packs the children does so before its caller has called add, so it may store totals beyond
// those limits. They are exact modulo 2^16, and thus exact after add. Nothing may read them in between.
type smallTotals struct{ bytes, all, narrow, count uint16 }

func (t totals) small() smallTotals {
	return smallTotals{uint16(t.bytes), uint16(t.saved.all), uint16(t.saved.narrow), uint16(t.count)}
}

// noChildren returns the contents of an empty array or object.
func noChildren(newest uint64, array bool) contents {
	return contents{stored: storedEmpty, newest: newest, array: array}
}

// leafContents returns the contents of the leaf v.
func leafContents(v Value) contents {
	c := contents{newest: v.num}
	switch ref := v.ref.(type) {
	case Kind:
		c.stored = storage(ref)
	case stringData:
		c.stored, c.ref = storage(String), unsafe.Pointer(ref)
	case bytesData:
		c.stored, c.ref = storage(Bytes), unsafe.Pointer(ref)
	case linkData:
		c.stored, c.ref = storage(Link), unsafe.Pointer(ref)
	}
	return c
}

// value returns the value of a leaf, or null for an array or object.
func (r *record) value() Value {
	c := &r.contents
	switch kind := Kind(c.stored); kind {
	case Bool, Int, Float:
		return Value{num: c.newest, ref: kind}
	case String:
		return Value{num: c.newest, ref: stringData(c.ref)}
	case Bytes:
		return Value{num: c.newest, ref: bytesData(c.ref)}
	case Link:
		return Value{num: c.newest, ref: linkData(c.ref)}
	}
	return Value{}
}

func (c *contents) isLeaf() bool { return c.stored < storedEmpty }

func (c *contents) isLink() bool { return c.stored == storage(Link) }

func (c *contents) isPacked() bool { return c.stored == storedPacked }

func (c *contents) isPaged() bool { return c.stored == storedPaged }

func (c *contents) kind() Kind {
	switch {
	case c.isLeaf():
		return Kind(c.stored)
	case c.isArray():
		return Array
	default:
		return Object
	}
}

// block returns the packed children. It is empty if they are not packed.
func (c *contents) block() block { return unsafe.Slice((*byte)(c.ref), c.packedSize) }

// itemAt returns the child at an offset of the block. The children must be packed.
func (c *contents) itemAt(at int) Item {
	return Item{packed: (*byte)(c.ref), size: c.packedSize, at: uint16(at)}
}

// paged returns the children if they are in a B-tree, and otherwise nil.
func (c *contents) paged() *pagedChildren {
	if !c.isPaged() {
		return nil
	}
	return (*pagedChildren)(c.ref)
}

// root returns the root page of the children, or nil if they are not in a B-tree.
func (c *contents) root() *page {
	if !c.isPaged() {
		return nil
	}
	return (*pagedChildren)(c.ref).root
}

// len returns the number of direct children.
func (c *contents) len() int {
	if c.isPaged() {
		return (*pagedChildren)(c.ref).length
	}
	return int(c.length)
}

// totals returns the totals over all descendants.
func (c *contents) totals() totals {
	if c.isPaged() {
		return (*pagedChildren)(c.ref).totals
	}
	s := &c.small
	return totals{bytes: int(s.bytes), saved: savedMemory{int64(s.all), savedUnits(s.narrow)}, count: int32(s.count)}
}

// add updates the totals for a child whose totals changed from before to after.
func (c *contents) add(before, after totals) {
	if paged := c.paged(); paged != nil {
		paged.totals.add(before, after)
		return
	}
	sum := c.totals()
	sum.add(before, after)
	c.small = sum.small()
}

// clone returns a copy of c that can be modified.
func (c *contents) clone() contents {
	copied := *c
	if paged := c.paged(); paged != nil {
		copied.ref = unsafe.Pointer(new(*paged))
	}
	return copied
}

// storeBlock makes the given number of entries in b, which may be 0, the children of c. It keeps the totals.
func (c *contents) storeBlock(b block, length int) {
	if paged := c.paged(); paged != nil {
		c.small = paged.totals.small()
	}
	c.length = uint8(length)
	if length == 0 {
		c.stored, c.ref, c.packedSize = storedEmpty, nil, 0
		return
	}
	c.stored, c.ref, c.packedSize = storedPacked, unsafe.Pointer(&b[0]), uint16(len(b))
}

// storePages makes the given number of records below root the children of c. It keeps the totals.
func (c *contents) storePages(root *page, length int) {
	paged := &pagedChildren{root, c.totals(), length}
	*c = contents{stored: storedPaged, ref: unsafe.Pointer(paged), newest: c.newest, array: c.array}
}
