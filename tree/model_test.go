package tree

import (
	"maps"
	"slices"
	"testing"
)

// model is a simple reference implementation of an item: a map of children that every operation
// copies in full. Operations change only the content. Metadata is derived by comparing the content
// before and after.
type model struct {
	leaf                       Value
	children                   map[string]*model // nil for a leaf
	array                      bool              // written as an array
	created, modified, version uint64
}

// newModel is the model of the empty tree.
func newModel() *model { return &model{children: map[string]*model{}, version: 1} }

// modelOf is the content v without metadata.
func modelOf(v Value) *model {
	if v.isLeaf() {
		return &model{leaf: v}
	}
	m := &model{children: map[string]*model{}, array: v.Kind() == Array}
	for key, value := range v.children() {
		m.children[key] = modelOf(value)
	}
	return m
}

// clone is a deep copy of m.
func (m *model) clone() *model {
	c := *m
	if m.children != nil {
		c.children = make(map[string]*model, len(m.children))
		for key, child := range m.children {
			c.children[key] = child.clone()
		}
	}
	return &c
}

// keys returns the keys of the children, sorted by naiveCompare.
func (m *model) keys() []string {
	return slices.SortedFunc(maps.Keys(m.children), naiveCompare)
}

func (m *model) kind() Kind {
	if m.children == nil {
		return m.leaf.Kind()
	}
	for i := range len(m.children) {
		if m.children[indexKey(i)] == nil {
			return Object
		}
	}
	if m.array {
		return Array
	}
	return Object
}

// value returns the value of the item and its descendants.
func (m *model) value() Value {
	switch m.kind() {
	case Array:
		var elements []Value
		for _, key := range m.keys() {
			elements = append(elements, m.children[key].value())
		}
		return ArrayValue(elements...)
	case Object:
		members := map[string]Value{}
		for key, child := range m.children {
			members[key] = child.value()
		}
		return ObjectValue(members)
	default:
		return m.leaf
	}
}

// at is the item at p, or nil.
func (m *model) at(p Path) *model {
	for _, key := range p {
		if m == nil {
			return nil
		}
		m = m.children[key]
	}
	return m
}

// with returns m with the item at p replaced by the result of change. Nil means a missing item.
func (m *model) with(p Path, change func(*model) *model) *model {
	if len(p) == 0 {
		return change(m)
	}
	c := newModel()
	if m != nil && m.children != nil {
		c = m.clone()
	}
	next := change(nil)
	if child := c.children[p[0]]; child != nil || len(p) > 1 {
		next = child.with(p[1:], change)
	}
	if next == nil {
		delete(c.children, p[0])
	} else {
		c.children[p[0]] = next
	}
	return c
}

// merged is m after a set of v.
func (m *model) merged(v Value) *model {
	switch {
	case m == nil || m.children == nil || v.isLeaf():
		return modelOf(v)
	case v.Kind() == Array:
		return m.replaced(v)
	}
	c := m.clone()
	for key, value := range v.Members() {
		c.children[key] = m.children[key].merged(value)
	}
	return c
}

// mergedRoot is the root m after a set of v.
func (m *model) mergedRoot(v Value) *model {
	members := maps.Collect(v.children())
	return m.merged(ObjectValue(members))
}

// replaced returns m after a Replace with v. The array flag is kept if the keys and kind are equal.
func (m *model) replaced(v Value) *model {
	c := modelOf(v)
	if m == nil || m.children == nil || c.children == nil {
		return c
	}
	if m.kind() == c.kind() && slices.Equal(m.keys(), c.keys()) {
		c.array = m.array
	}
	for key, value := range v.children() {
		c.children[key] = m.children[key].replaced(value)
	}
	return c
}

// stamp sets the metadata of m, given its state old before the operation at revision. It reports
// whether anything changed.
func (m *model) stamp(old *model, revision uint64) (changed bool) {
	if old == nil {
		m.created, m.modified, m.version = revision, revision, 1
		old, changed = &model{}, true
	} else {
		m.created, m.modified, m.version = old.created, old.modified, old.version
		changed = m.kind() != old.kind() || !m.leaf.Equal(old.leaf) || !slices.Equal(m.keys(), old.keys())
		if changed && m.modified != revision {
			m.modified = revision
			m.version++
		}
	}
	for key, child := range m.children {
		if child.stamp(old.children[key], revision) {
			changed = true
		}
	}
	return changed
}

// newest returns the latest revision of m or a descendant.
func (m *model) newest() uint64 {
	newest := m.modified
	for _, child := range m.children {
		newest = max(newest, child.newest())
	}
	return newest
}

// count returns the number of descendants of m.
func (m *model) count() int {
	n := len(m.children)
	for _, child := range m.children {
		n += child.count()
	}
	return n
}

// compare checks every accessor of i, the item at p, against m.
func (m *model) compare(t testing.TB, p Path, i Item) {
	t.Helper()
	type facts struct {
		exists, leaf                       bool
		key                                string
		kind                               Kind
		created, modified, version, newest uint64
		count, length                      int
	}
	want := facts{true, m.children == nil, "", m.kind(), m.created, m.modified, m.version, m.newest(), m.count(), len(m.children)}
	if len(p) > 0 {
		want.key = p[len(p)-1]
	}
	got := facts{i.Exists(), i.IsLeaf(), i.Key(), i.Kind(), i.Created(), i.Modified(), i.Version(), i.Newest(), i.Count(), i.Len()}
	if got != want {
		t.Fatalf("item %q: got %+v, want %+v", p, got, want)
	}
	if got, want := i.Value(), m.value(); !got.Equal(want) {
		t.Fatalf("item %q: got value %v, want %v", p, got, want)
	}
	var keys []string
	for key, child := range i.Children() {
		keys = append(keys, key)
		if same, ok := i.Child(key); !ok || same != child {
			t.Fatalf("item %q: child %q is listed but not found", p, key)
		}
		if m.children[key] != nil {
			m.children[key].compare(t, p.Child(key), child)
		}
	}
	if !slices.Equal(keys, m.keys()) {
		t.Fatalf("item %q: got keys %q, want %q", p, keys, m.keys())
	}
}
