package tree

import (
	"iter"
	"strings"
)

// children holds the child records of one record in CompareKeys order, with totals over all
// descendants. It is copied and owned together with its record.
//
// At most one of root and packed is set, and neither if there are no children.
type children struct {
	root       *page
	packed     *byte  // the start of a block; see packed.go
	totals            // over all descendants
	newest     uint64 // latest revision that changed the record or a descendant
	length     int32  // number of direct children
	packedSize uint16
	inner      uint8 // the greatest span of a packed child; 0 if all are leaves
	array      bool  // written as an array; see isArray
}

func (c *children) len() int { return int(c.length) }

// totals are sums over a subtree. A link weight of 0 shows in constant time that a query cannot reach a
// link. Counts are 32 bits wide, which keeps children in the 64-byte size class.
type totals struct {
	bytes int         // size of keys and content; see Item.Bytes
	saved savedMemory // by the packed arrays and objects
	count int32       // items
	links uint32      // sum of Value.linkWeight
}

// add updates t for a subtree whose totals changed from before to after.
func (t *totals) add(before, after totals) {
	t.bytes += after.bytes - before.bytes
	t.saved.all += after.saved.all - before.saved.all
	t.saved.narrow += after.saved.narrow - before.saved.narrow
	t.saved.flat += after.saved.flat - before.saved.flat
	t.count += after.count - before.count
	t.links += after.links - before.links
}

// isArray reports whether the children were written as an array and have the keys 0 to length-1.
// Checking the last key is enough, because keys are distinct and indexes sort first, numerically.
func (c *children) isArray() bool {
	if !c.array || c.len() == 0 {
		return c.array
	}
	last, ok := parseIndex(c.lastKey())
	return ok && last == c.len()-1
}

// lastKey returns the greatest key. There must be a child.
func (c *children) lastKey() (key string) {
	if c.packed == nil {
		return c.root.last().key
	}
	b := c.block()
	d, at := b.directory()
	if len(d) > 0 {
		at += d.distance(d.len() - 1)
	}
	for at < len(b) {
		key, at = b.key(at)
	}
	return key
}

// pages returns the B-tree of the children for reading, or nil if there are none.
func (c *children) pages() *page {
	if c.packed != nil {
		return c.expand(nil)
	}
	return c.root
}

// fewChildren is the size up to which a linear scan beats binary search, because
// most keys differ in length.
const fewChildren = 8

// get returns the child with the given key, or nil.
func (c *children) get(key string) *record {
	if c.packed != nil {
		return c.item(key).record()
	}
	if c.root != nil && c.len() <= fewChildren {
		return c.root.scan(key)
	}
	for p := c.root; p != nil; {
		i, found := p.search(key)
		if found {
			return p.records[i]
		}
		if p.pages == nil {
			return nil
		}
		p = p.pages[i]
	}
	return nil
}

// item is like get, but does not copy a packed child.
func (c *children) item(key string) Item {
	if c.packed == nil {
		return Item{rec: c.get(key)}
	}
	if at := c.block().find(key); at != 0 {
		return c.itemAt(at)
	}
	return Item{}
}

// itemAt returns the packed child at an offset of the block.
func (c *children) itemAt(at int) Item {
	return Item{packed: c.packed, size: c.packedSize, at: uint16(at)}
}

// put and remove maintain length, but not totals and newest. The caller updates those after each put.

// put adds r, or replaces the child with the same key. The key of r must not change afterwards, and any
// other change needs another put, unless c tracks r.
func (c *children) put(o *owner, r *record) {
	switch {
	case c.packed != nil:
		if o.packs(r) && c.putPacked(r, o.limits(keepLimits())) {
			return
		}
		if c.unpack(o); o != nil && r.owner == o {
			r.key = strings.Clone(r.key) // it may be a part of the block
		}
	case c.root == nil:
		if c.pack(o, []*record{r}) {
			return
		}
	}
	if !c.putInPages(o, r) && o.packs(r) {
		c.repack(o)
	}
}

// putInPages is like put for children that are not packed, and does not pack them.
func (c *children) putInPages(o *owner, r *record) (added bool) {
	if c.root == nil {
		c.root = &page{owner: o}
	}
	root, added := c.root.put(o, r)
	if len(root.records) > maxRecords {
		root = &page{owner: o, pages: []*page{root}}
		root.split(o, 0)
	}
	c.root = root
	if added {
		c.length++
	}
	return added
}

// repack packs children that a change may have made packable.
func (c *children) repack(o *owner) {
	if c.root != nil && c.root.pages == nil {
		c.pack(o, c.root.records)
	}
}

// tracks reports whether c needs no put after its child r was modified in place.
func (c *children) tracks(o *owner, r *record) bool {
	return c.packed == nil && (c.len() > o.limits(packLimits()).children || !o.packs(r))
}

// remove deletes the child with the given key, which must exist.
func (c *children) remove(o *owner, key string) {
	if c.packed != nil {
		from, to := c.block().locate(key)
		c.replacePacked(from, to, nil, c.len()-1)
		return
	}
	c.removeFromPages(o, key)
	c.repack(o)
}

// removeFromPages is like remove for children that are not packed, and does not pack them. A root page left
// without records is replaced by its only child page.
func (c *children) removeFromPages(o *owner, key string) {
	c.root = c.root.remove(o, key)
	if len(c.root.records) == 0 {
		if c.root.pages == nil {
			c.root = nil
		} else {
			c.root = c.root.pages[0]
		}
	}
	c.length--
}

// all returns an iterator over the children in order.
func (c *children) all() iter.Seq[*record] {
	return func(yield func(*record) bool) {
		if c.root != nil {
			c.root.walk(yield)
		} else if c.packed != nil {
			c.block().walk(yield)
		}
	}
}

// newChildren builds children from a copy of records, which must be sorted and have distinct keys.
// modified is the parent's own modification revision.
func newChildren(o *owner, records []*record, modified uint64, array bool) *children {
	c := &children{length: int32(len(records)), newest: modified, array: array}
	if !c.pack(o, records) {
		c.root = newPages(o, records)
	}
	for _, r := range records {
		c.add(totals{}, r.totals())
		c.newest = max(c.newest, r.newest())
	}
	return c
}

// tag returns the parent's tag in the binary encoding.
func (c *children) tag() byte {
	if c.array {
		return tagArray
	}
	return tagObject
}
