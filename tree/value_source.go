package tree

import "slices"

// source is the input of Decode: a value, or the record of an array or object, which is
// decoded without building its value.
type source struct {
	value  *Value // null if parent is set
	parent *record
}

func sourceOf(r *record) source {
	if r.isLeaf() {
		return source{value: &r.value}
	}
	return source{value: &r.value, parent: r}
}

func (s source) kind() Kind {
	if s.parent != nil {
		return s.parent.kind()
	}
	return s.value.Kind()
}

// content returns the whole value.
func (s source) content() Value {
	if s.parent != nil {
		return s.parent.content()
	}
	return *s.value
}

// sourceChildren lists the children of a source. At most one field is set.
type sourceChildren struct {
	records  []*record
	members  []member
	elements []Value
}

func (s source) children() sourceChildren {
	if s.parent == nil {
		return sourceChildren{members: s.value.members(), elements: s.value.elements()}
	}
	c := s.parent.children
	if c.packed != nil {
		return sourceChildren{members: c.members()}
	}
	if c.root != nil && c.root.pages == nil {
		return sourceChildren{records: c.root.records}
	}
	return sourceChildren{records: slices.AppendSeq(make([]*record, 0, c.len()), c.all())}
}

func (c *sourceChildren) len() int { return len(c.records) + len(c.members) + len(c.elements) }

func (c *sourceChildren) key(i int) string {
	switch {
	case c.records != nil:
		return c.records[i].key
	case c.members != nil:
		return c.members[i].key
	}
	return indexKey(i)
}

func (c *sourceChildren) at(i int) source {
	switch {
	case c.records != nil:
		return sourceOf(c.records[i])
	case c.members != nil:
		return source{value: &c.members[i].value}
	}
	return source{value: &c.elements[i]}
}
