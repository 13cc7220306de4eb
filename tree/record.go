package tree

import "strconv"

// owner is a draft's copy-on-write token, compared by address. A record or page with the draft's
// current token is reachable only from that draft, and is modified in place. Any other is copied
// first. Publishing a tree or setting a mark replaces the token, which freezes all earlier writes.
type owner struct {
	// flat is set by Edit.PackOnlyLeaves. The struct needs a field in any case, because pointers to distinct
	// zero-size values may compare equal.
	flat bool
}

// packs reports whether a draft with the token o, which may be nil, would put r into a block.
func (o *owner) packs(r *record) bool { return r.isLeaf() || (o == nil || !o.flat) && r.packable() }

// limits returns the limits of the blocks that a draft with the token o, which may be nil, modifies.
func (o *owner) limits(usual blockLimits) blockLimits {
	if o != nil && o.flat {
		return narrowLimits()
	}
	return usual
}

// record stores one item. It is immutable once its draft has replaced the owner token, except that
// the draft fills in digest before it publishes the tree.
//
// Keep this struct small: each leaf that is not packed costs a 96-byte record, a share of a page, and its key and
// content.
type record struct {
	owner    *owner
	key      string
	value    Value     // the content of a leaf; otherwise null
	children *children // nil for a leaf
	created  uint64    // revision that created the item
	modified uint64    // latest revision that changed the item itself; created <= modified
	version  uint64    // changes to the item itself, starting at 1; version <= modified-created+1
	digest   Digest    // added into the parent's digest; zero until computed
}

// newRoot returns the root of the empty tree.
func newRoot() *record { return &record{children: new(children), version: 1} }

// own returns r if o owns it, and otherwise a copy that o owns, with its digest cleared.
func (r *record) own(o *owner) *record {
	if r.owner == o {
		return r
	}
	c := *r
	c.owner, c.digest = o, Digest{}
	if r.children != nil {
		children := *r.children
		c.children = &children
	}
	return &c
}

// touch marks the item itself as modified at revision. The version increases once per revision.
func (r *record) touch(revision uint64) {
	if r.modified != revision {
		r.modified = revision
		r.version++
	}
}

func (r *record) isLeaf() bool { return r.children == nil }

// isLink reports whether r, which may be nil, is a link.
func (r *record) isLink() bool {
	if r == nil || r.children != nil {
		return false
	}
	_, link := r.value.ref.(linkData)
	return link
}

// child returns the child with the given key, or nil. The receiver may be nil.
func (r *record) child(key string) *record {
	if r == nil || r.children == nil {
		return nil
	}
	return r.children.get(key)
}

// childToWrite is like child. If the result is a copy, o owns it, so that it need not be copied again.
func (r *record) childToWrite(o *owner, key string) *record {
	child := r.child(key)
	if child != nil && !child.isLeaf() && r.isPacked() {
		child.owner = o
	}
	return child
}

// descend returns the record at p below r, or nil.
func (r *record) descend(p Path) *record {
	for _, key := range p {
		if r = r.child(key); r == nil {
			return nil
		}
	}
	return r
}

// itemAt is like descend, but allocates nothing.
func (r *record) itemAt(p Path) (item Item, exists bool) {
	// Most keys of a path are in pages, where this loop saves two calls for each.
	for ; len(p) > 0 && (Item{rec: r}).isPaged(); p = p[1:] {
		if r = r.children.get(p[0]); r == nil {
			return Item{}, false
		}
	}
	if len(p) == 0 {
		return Item{rec: r}, true
	}
	if !r.isPacked() {
		return Item{}, false
	}
	return r.children.block().itemAt(p)
}

// with returns r with item at the non-empty path p. Missing ancestors are created without revisions.
func (r *record) with(o *owner, p Path, item *record) *record {
	child := r.child(p[0])
	before := child.totals()
	if len(p) > 1 {
		if child == nil {
			child = &record{owner: o, key: p[0], children: new(children), version: 1}
		}
		item = child.with(o, p[1:], item)
	}
	r = r.own(o)
	r.children.put(o, item)
	r.children.add(before, item.totals())
	r.children.newest = max(r.children.newest, item.newest())
	return r
}

// newest returns the latest revision that changed r or a descendant.
func (r *record) newest() uint64 {
	if r.children == nil {
		return r.modified
	}
	return r.children.newest
}

// size returns the number of items in the subtree, including r, or 0 if r is nil.
func (r *record) size() int {
	switch {
	case r == nil:
		return 0
	case r.children != nil:
		return 1 + int(r.children.count)
	default:
		return 1
	}
}

// totals returns the totals of the subtree, including r, which may be nil.
func (r *record) totals() totals {
	switch {
	case r == nil:
		return totals{}
	case r.children != nil:
		c := r.children
		sum := totals{len(r.key) + c.bytes, c.saved, 1 + c.count, c.links}
		if c.packed != nil {
			sum.saved = sum.saved.plus(c.packingSaves())
		}
		return sum
	case r.isLink():
		return totals{bytes: len(r.key) + scalarBytes, count: 1, links: r.value.linkWeight()}
	default:
		return totals{bytes: len(r.key) + r.value.leafBytes(), count: 1}
	}
}

// scalarBytes is the logical size of a leaf other than a string or bytes.
const scalarBytes = 8

// leafBytes returns the logical size of a leaf's content.
func (v Value) leafBytes() int {
	switch v.ref.(type) {
	case stringData, bytesData:
		return int(v.num)
	}
	return scalarBytes
}

func (r *record) kind() Kind {
	switch {
	case r.children == nil:
		return r.value.Kind()
	case r.children.isArray():
		return Array
	default:
		return Object
	}
}

// content builds the value of the item and its descendants.
func (r *record) content() Value {
	if r.isPacked() {
		return r.children.content()
	}
	switch r.kind() {
	case Array:
		elements := make([]Value, 0, r.children.len())
		for child := range r.children.all() {
			elements = append(elements, child.content())
		}
		return arrayOf(elements)
	case Object:
		members := make([]member, 0, r.children.len())
		for child := range r.children.all() {
			members = append(members, member{child.key, child.content()})
		}
		return objectOf(members)
	default:
		return r.value
	}
}

// nextIndex implements Item.NextIndex. The receiver may be nil.
func (r *record) nextIndex() (int64, bool) {
	if r == nil || r.isLeaf() || !r.children.array {
		return 0, false
	}
	if r.children.len() == 0 {
		return 0, true
	}
	key := r.children.lastKey() // indexes sort before all other keys
	if !isIndex(key) {
		return 0, false
	}
	last, err := strconv.ParseInt(key, 10, 63) // the spare bit leaves room for appending
	return last + 1, err == nil
}
