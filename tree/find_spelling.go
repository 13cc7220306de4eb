package tree

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"unicode/utf8"
)

// spelling makes an operand read the key that decoding reads. Decoding ignores the case of a struct's keys, so
// a record that was stored before a tag changed is "respelled": it has the field under another key than the operand's.
// A spelling is immutable. The JSON and text of a query do not contain it.
type spelling struct {
	record *typePlan
	// structs has, for each key of the operand's path, the struct whose field that key names, or else nil.
	structs []*typePlan
	// ascii is set if the path has only ASCII keys, as block.findAnyCase requires.
	ascii bool
}

// with returns the spelling in which the key of path at the given depth names a field of p.
func (s *spelling) with(record, p *typePlan, path Path, depth int) *spelling {
	structs := make([]*typePlan, len(path))
	if s != nil {
		copy(structs, s.structs)
	}
	structs[depth] = p
	ascii := !slices.ContainsFunc(path, func(key string) bool { return utf8.RuneCountInString(key) < len(key) })
	return &spelling{record, structs, ascii}
}

// appendKey appends a text that tells the spellings of one operand apart within this process. s may be nil.
func (s *spelling) appendKey(dst []byte) []byte {
	if s == nil {
		return dst
	}
	return fmt.Appendf(dst, " as %p", s.record.typ)
}

// reads reports whether decoding takes the stored key for the key at the given depth of the path.
func (o operand) reads(depth int, key string) bool {
	name, p := o.path[depth], o.spelling.structs[depth]
	return key == name || p != nil && strings.EqualFold(key, name) && p.fieldFor(key) == p.byName[name]
}

// respelled reports whether child has a key on the path of o in another case.
func (o operand) respelled(child *record) bool {
	if o.spelling == nil {
		return false
	}
	if len(o.path) == 1 && o.spelling.ascii && child.isPacked() {
		_, other := child.contents.block().findAnyCase(o.path[0])
		if !other {
			return false
		}
	}
	item := Item{rec: child}
	for depth, name := range o.path {
		if o.spelling.structs[depth] == nil {
			item, _ = item.Child(name)
			continue
		}
		var next Item
		for key, inner := range item.Children() {
			if key == name {
				next = inner
			} else if o.reads(depth, key) {
				return true
			}
		}
		item = next
	}
	return false
}

// storedPath returns the path at which child has the value of o.
func (o operand) storedPath(child *record) Path {
	if !o.respelled(child) {
		return o.path
	}
	path := slices.Clone(o.path)
	o.lastWritten(Item{rec: child}, 0, path)
	return path
}

// lastWritten sets path[depth:] to the keys of the last item below parent that decoding writes to the field of o, and
// reports whether there is such an item. Decoding proceeds in key order, and merges objects.
func (o operand) lastWritten(parent Item, depth int, path Path) (found bool) {
	for key, item := range parent.Children() {
		if !o.reads(depth, key) {
			continue
		}
		p := o.spelling.structs[depth]
		if item.Kind() == Null && p != nil && p.fields[p.byName[o.path[depth]]].plan.ignoresNull() {
			continue
		}
		if item.IsLeaf() || depth == len(path)-1 {
			copy(path[depth:], o.path[depth:])
		} else if !o.lastWritten(item, depth+1, path) {
			continue
		}
		path[depth], found = key, true
	}
	return found
}

// ignoresNull reports whether decoding null leaves a value of the type as it is.
func (p *typePlan) ignoresNull() bool {
	return p.kind != reflect.Pointer && p.kind != reflect.Map && p.kind != reflect.Slice && !p.isDynamic()
}

// indexed reports whether the column of an index, which has the values at the exact path of o, has those of o.
func (o operand) indexed(c *chunk, column int) bool {
	if o.spelling == nil || c == nil {
		return true
	}
	return c.check(chunkCheck{o.spelling.record.typ, column, true}, func() bool {
		return !slices.ContainsFunc(c.entries, func(one *listEntry) bool { return o.respelled(one.record) }) &&
			!slices.ContainsFunc(c.chunks, func(inner *chunk) bool { return !o.indexed(inner, column) })
	})
}

// spelledFor returns a copy of s whose filter and order read keys as the type does, or exactly if of is nil.
func (s *selection) spelledFor(of *typePlan) *selection {
	spelled, order := *s, slices.Clone(s.order)
	for i := range order {
		order[i].by = order[i].by.spelledFor(of)
	}
	spelled.where, spelled.sortBy, spelled.repeated = s.where.spelledFor(of), nil, nil
	spelled.setOrder(order)
	return &spelled
}

// spelledFor returns c with operands that read the keys of an untyped query as the type does, or exactly if of is nil.
func (c condition) spelledFor(of *typePlan) condition {
	c = slices.Clone(c)
	for i := range c {
		t := &c[i]
		t.of = slices.Clone(t.of)
		for j, inner := range t.of {
			t.of[j] = inner.spelledFor(of)
		}
		if t.tests != nil {
			t.operand = t.operand.spelledFor(of)
		}
	}
	return c
}

func (o operand) spelledFor(of *typePlan) operand {
	o.spelling = nil
	if of != nil {
		f, _ := fieldOf(of, o.String()) // a key that the type lacks is read exactly
		o.spelling = f.stored.spelling
	}
	return o
}

// recordType returns the type by which the operands of s, which may be nil, read keys, or nil if they read them exactly.
func (s *selection) recordType() *typePlan {
	if s == nil {
		return nil
	}
	if s.typed != nil {
		return s.typed
	}
	for _, o := range s.operands() {
		if o.spelling != nil {
			return o.spelling.record
		}
	}
	return nil
}

func (s *selection) hasSpelling() bool { return s.recordType() != nil }

// meetsRespelled reports whether the result of s for r, which may be nil, depends on a respelled child.
func (s *selection) meetsRespelled(e *evaluation, r *record) bool {
	if !s.hasSpelling() || r == nil || r.isLeaf() {
		return false
	}
	items, left := s.items(e, r), -1
	if !s.ordered() && s.match == nil {
		items, left = s.keyScan(e, r).items, s.wanted(r)
	}
	operands := s.operands()
	for _, child := range items {
		if left == 0 {
			break
		}
		if slices.ContainsFunc(operands, func(o operand) bool { return o.respelled(child) }) {
			return true
		}
		if left > 0 && s.where.holds(e, child) {
			left--
		}
	}
	return false
}

// ReadsAnyCase reports whether the filter or order of q reads the keys of a Go type, in whatever case they are stored.
func (internals) ReadsAnyCase(q Query) bool { return q.shape != nil && q.shape.selection.hasSpelling() }

// Respelled reports whether the filter or order of a query from Internals.QueryFor reads a field that an entry of t has in another
// case. The result of Internals.Untyped then does not determine that of q.
func (internals) Respelled(q Query, t *Tree) bool {
	return q.shape != nil && q.shape.selection.meetsRespelled(&evaluation{root: t.root}, t.root.descend(q.at))
}
