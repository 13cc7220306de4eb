package tree

import (
	"fmt"
	"testing"
)

// Restore acts as Replace for the whole tree: equal items are untouched, and the new revision
// exceeds those of both trees.
func TestRestoreReplacesTheWholeTree(t *testing.T) {
	for seed := range int64(100) {
		e, other := New().Edit(), New().Edit()
		must(t, e.Set(nil, randomContent(seed)))
		e.Commit()
		for step := range seed % 4 { // so that either may have the greater revision
			must(t, other.Set(Path{"step"}, IntValue(step)))
			other.Commit()
		}
		must(t, other.Set(nil, randomContent(seed/2)))
		before, from := e.Tree(), other.Tree()
		want := modelAt(before.Root()).replaced(from.Root().Value())
		revision := e.Restore(from)
		got := e.Tree()
		check(t, got)
		if !want.stamp(modelAt(before.Root()), max(before.Revision(), from.Revision())+1) {
			if got != before || revision != before.Revision() {
				t.Fatalf("seed %d: an equal tree was restored as revision %d", seed, revision)
			}
			continue
		}
		want.compare(t, nil, got.Root())
		if revision != got.Revision() || revision <= before.Revision() || revision <= from.Revision() {
			t.Fatalf("seed %d: revision %d after %d and %d", seed, revision, before.Revision(), from.Revision())
		}
	}
}

// randomContent returns an object determined by seed. Consecutive seeds give similar objects.
func randomContent(seed int64) Value {
	members := map[string]Value{"list": ArrayValue(IntValue(seed%3), StringValue("x")), "same": IntValue(1)}
	for i := range seed % 5 {
		members[fmt.Sprint("k", i)] = ObjectValue(map[string]Value{"a": IntValue(seed % 2), "b": ArrayValue()})
	}
	return ObjectValue(members)
}

// modelAt is the model of an item with its metadata.
func modelAt(i Item) *model {
	m := modelOf(i.Value())
	m.take(i)
	return m
}

// take copies the metadata of i and its descendants into m.
func (m *model) take(i Item) {
	m.created, m.modified, m.version = i.Created(), i.Modified(), i.Version()
	for key, child := range i.Children() {
		m.children[key].take(child)
	}
}
