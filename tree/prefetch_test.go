package tree

import (
	"strconv"
	"testing"
)

func FuzzPrefetchFindsTheItemAndChangesNothing(f *testing.F) {
	edit := New().Edit()
	for i := range 200 {
		if err := edit.Set(Path{"a", strconv.Itoa(i)}, StringValue("text"[:i%5])); err != nil {
			f.Fatal(err)
		}
	}
	before := edit.Tree()
	for _, p := range []Path{{}, {"a"}, {"a", "0"}, {"a", "199"}, {"a", "200"}, {"a", "1", "below a leaf"}, {""}} {
		encoded := AppendPath(nil, p)
		f.Add(encoded)
		f.Add(encoded[:len(encoded)-1])
		f.Add(append(encoded, "more"...))
	}
	f.Fuzz(func(t *testing.T, encoded []byte) {
		edit := before.Edit()
		if p, _, err := ConsumePath(encoded); err == nil && edit.root.descendEncoded(encoded) != edit.root.descend(p) {
			t.Errorf("%v leads to another item when it is encoded", p)
		}
		if edit.Prefetch(&[PrefetchPaths][]byte{encoded, 2: encoded}); edit.Tree() != before {
			t.Error("the tree has changed")
		}
	})
}
