package tree

import (
	"crypto/sha256"
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// recordWrites draws writes that mostly keep the shape of a record, and change some or all of its fields.
type recordWrites struct{ nestedWrites }

func newRecordWrites(source rand.Source) recordWrites {
	r := rand.New(source)
	return recordWrites{nestedWrites{r, 1 + r.IntN(2)}}
}

// record returns an object with or without a directory, whose block is below or above scratchBytes.
func (w recordWrites) record() Value {
	depth := w.IntN(3)
	return fieldsOf([]int{1, 4, 8, 8, 17, 40, 60}[w.IntN(7)], func(i int) Value {
		if w.IntN(4) == 0 {
			return w.value(depth)
		}
		return mixedField(i)
	})
}

// changed returns v with about one in odds of its leaves changed, and rarely with another shape.
func (w recordWrites) changed(v Value, odds int) Value {
	switch {
	case v.isLeaf() && w.IntN(odds) > 0:
		return v
	case w.IntN(25) == 0:
		return w.value(1)
	case v.isLeaf():
		return mixedField(w.IntN(1000))
	case v.Kind() == Array:
		var elements []Value
		for _, element := range v.Elements() {
			elements = append(elements, w.changed(element, odds))
		}
		return ArrayValue(elements...)
	}
	members, partial := map[string]Value{}, w.IntN(8) == 0
	for key, member := range v.Members() {
		if !partial || w.IntN(2) == 0 {
			members[key] = w.changed(member, odds)
		}
	}
	if w.IntN(12) == 0 {
		members[fieldKey(w.IntN(64))] = w.value(0)
	}
	return ObjectValue(members)
}

// next returns a write of a record, of one of its descendants, or of the map that contains it.
func (w recordWrites) next(e *Edit) (p Path, v Value, exact bool) {
	p = Path{"records", w.key()}
	item, exists := e.Get(p)
	if !exists || item.Len() == 0 || w.IntN(15) == 0 {
		return p, w.record(), exists
	}
	for ; item.Len() > 0 && w.IntN(4) == 0; item, _ = e.Get(p) {
		skipped := w.IntN(item.Len())
		for key := range item.Children() {
			if skipped--; skipped < 0 {
				p = p.Child(key)
				break
			}
		}
	}
	if w.IntN(15) == 0 {
		p = p[:1]
		item, _ = e.Get(p)
	}
	return p, w.changed(item.Value(), []int{1, 1, 2, 10}[w.IntN(4)]), w.IntN(2) == 0
}

// run writes to a new tree with write, over several changes, drafts and savepoints. It describes every
// published tree and its journal, and checks that undoing the journal gives the tree before.
func (w recordWrites) run(t testing.TB, write func(e *Edit, p Path, v Value, exact bool)) (described []string) {
	first := New().Edit()
	first.revision = []uint64{0, 120, 1 << 40}[w.IntN(3)]
	tr, flat := first.Tree(), w.IntN(8) == 0
	for range 12 {
		e, before := tr.Edit(), tr
		if Internals.KeepJournal(e); flat {
			Internals.PackOnlyLeaves(e)
		}
		var mark *Mark
		for range 1 + w.IntN(6) {
			p, v, exact := w.next(e)
			write(e, p, v, exact)
			switch w.IntN(8) {
			case 0:
				mark = new(e.Mark())
			case 1:
				if mark != nil {
					e.Rollback(*mark)
				}
			case 2, 3, 4:
				e.Commit()
			}
		}
		tr = e.Tree()
		if !flat { // what a flat draft packs depends on how it writes
			check(t, tr)
			described = append(described, fmt.Sprint("memory ", tr.Root().Memory(), Internals.NarrowMemory(tr.Root()), Internals.JournalBytes(e)))
		}
		described = append(described, fmt.Sprint("tree ", tr.Digest(), tr.Revision(), tr.Root().Newest()))
		undone, journal := tr.Edit(), Internals.Journal(e)
		for i := range journal {
			write := journal[len(journal)-1-i]
			encoded, _ := Internals.AppendWrite(nil, write, math.MaxInt)
			must(t, Internals.Undo(undone, encoded, write.Revision))
			described = append(described, fmt.Sprintf("write %x %d %d", encoded, write.EncodedBytes(), write.removed))
			for _, omitted := range Internals.Outline([]Write{write}, 1<<20) {
				described = append(described, "outline "+omitted.Path.String())
			}
		}
		if !flat {
			check(t, undone.Tree())
		}
		if got := undone.Tree(); got.Digest() != before.Digest() {
			t.Fatalf("undoing the journal gives %v, want %v", got.Root().Value(), before.Root().Value())
		}
	}
	return described
}

// The hashes are what v0.7.0 computes. Each release must read the history that the other has stored.
func TestOverwritesGiveTheTreesAndTheHistoryOfTheRelease(t *testing.T) {
	sum := sha256.New()
	for seed := range uint64(tier.Pick(15, 500)) {
		fmt.Fprintln(sum, newRecordWrites(rand.NewPCG(seed, 11)).run(t, (*Edit).write))
	}
	if got, want := fmt.Sprintf("%x", sum.Sum(nil)[:8]), tier.Pick("fb250910b9ed77f0", "8340d52f1445f288"); got != want {
		t.Errorf("the hash is %s, want %s", got, want)
	}
}
