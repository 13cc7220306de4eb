package tree

import (
	"fmt"
	"math"
	"testing"
)

// overwrittenRecord returns the trees before and after a write that changes every field of a record, and that write.
func overwrittenRecord(t testing.TB, fields int) (before, after *Tree, write EncodedWrite) {
	after = New()
	for version := range 2 {
		members := make(map[string]Value)
		for i := range fields {
			members[fmt.Sprint("field", i)] = StringValue(fmt.Sprint("value ", version, i))
		}
		e := after.Edit()
		Internals.KeepJournal(e)
		if err := e.Set(Path{"record"}, ObjectValue(members)); err != nil {
			t.Fatal(err)
		}
		e.Commit()
		before, after = after, e.Tree()
		write, _ = Internals.AppendWrite(nil, Internals.Journal(e)[0], math.MaxInt)
	}
	return before, after, write
}

func TestUndoingAnOverwriteCopiesTheBlockOnce(t *testing.T) {
	before, after, write := overwrittenRecord(t, 40)
	undone := after.Edit()
	bytes := bytesAllocated(func() { must(t, Internals.Undo(undone, write, after.Revision())) })
	if check(t, undone.Tree()); undone.Tree().Digest() != before.Digest() {
		t.Errorf("undoing gives %v", undone.Tree().Root().Value())
	}
	if limit := 8 * int(after.Root().Memory()); bytes > limit {
		t.Errorf("undoing allocates %d bytes, want at most %d", bytes, limit)
	}
}

func BenchmarkUndoOverwrite(b *testing.B) {
	for _, fields := range []int{1, 8, 40} {
		b.Run(fmt.Sprint(fields, " fields"), func(b *testing.B) {
			_, after, write := overwrittenRecord(b, fields)
			for b.Loop() {
				if err := Internals.Undo(after.Edit(), write, after.Revision()); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
