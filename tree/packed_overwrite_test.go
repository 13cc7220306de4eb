package tree

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// The reference has a link beside the fields, so it is never packed.
func TestPackedOverwriteEqualsAnUnpackedOne(t *testing.T) {
	r, at := rand.New(rand.NewPCG(1, 8)), Path{"record"}
	fields := func(odds int) Value {
		members := map[string]Value{}
		for _, key := range []string{"2", "10", "a", "b", "c", "d"} {
			if r.IntN(odds) == 0 {
				members[key] = []Value{IntValue(r.Int64N(2)), StringValue(strings.Repeat("x", 100*r.IntN(3)))}[r.IntN(2)]
			}
		}
		return ObjectValue(members)
	}
	packed, reference := New(), New().Edit()
	must(t, reference.Set(at.Child("link"), LinkValue(at)))
	for range 1000 {
		before, e, v := packed, packed.Edit(), fields(1+r.IntN(3))
		Internals.KeepJournal(e)
		if must(t, reference.Set(at, v)); v.Len() == 6 && before.Len() > 0 {
			must(t, e.Replace(at, v))
		} else {
			must(t, e.Set(at, v))
		}
		reference.Commit()
		packed = e.Tree()
		check(t, packed)
		record, _ := packed.Get(at)
		for key, got := range record.Children() {
			if want, _ := reference.Get(at.Child(key)); !equalIgnoringChildren(got.record(), want.record()) {
				t.Fatalf("after writing %v, %s is %+v, want %+v", v, key, got.record(), want.record())
			}
		}
		for _, write := range Internals.Journal(e) {
			encoded, _ := Internals.AppendWrite(nil, write, 1<<20)
			undone := packed.Edit()
			if must(t, Internals.Undo(undone, encoded, write.Revision)); undone.Tree().Digest() != before.Digest() {
				t.Fatalf("undoing %v gives %v, want %v", v, undone.Tree().Root().Value(), before.Root().Value())
			}
		}
	}
}
