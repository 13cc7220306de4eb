package tree

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"math/bits"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// layoutWrites draws writes that take items between all ways of storing them: leaf, empty, packed and paged.
type layoutWrites struct{ nestedWrites }

// entry returns the path of an entry of a collection that hovers around the limits of packing.
func (w layoutWrites) entry() Path { return Path{"rows", indexKey(w.IntN(70))} }

func (w layoutWrites) apply(e *Edit) error {
	switch w.IntN(16) {
	case 0:
		rows := series([]int{0, 1, 59, 61, 64, 200}[w.IntN(6)], func() Value { return w.value(w.IntN(8) / 7) })
		return e.Set(Path{"rows"}, ArrayValue(rows...))
	case 1, 2:
		return e.Delete(w.entry())
	case 3:
		return e.Set(w.entry().Child(w.key()), w.value(1))
	case 4:
		return e.Set(w.entry(), IntValue(1))
	case 5: // totals that do not fit in 16 bits, which a later write makes small again
		return e.Set(w.path(), StringValue(strings.Repeat("x", 1<<16-50+w.IntN(100))))
	case 6:
		return e.Set(w.path(), LinkValue(w.path()[1:]))
	case 7:
		return e.Set(w.path().Child(""), StringValue(""))
	}
	return w.nestedWrites.apply(e)
}

// describeSizes writes the estimates for i and its descendants that describeItems omits.
func describeSizes(w io.Writer, i Item) {
	fmt.Fprintln(w, i.Memory(), Internals.UnpackedMemory(i), Internals.StoredMemory(i), Internals.NarrowMemory(i), Internals.PackingSaves(i), Internals.EncodedBytes(i), i.HasLinks())
	for _, child := range i.Children() {
		describeSizes(w, child)
	}
}

func describeTree(t *testing.T, w io.Writer, tr *Tree) {
	fmt.Fprintln(w, tr.Digest(), tr.Len())
	must(t, tr.Encode(w))
	describeItems(w, tr.Root())
	describeSizes(w, tr.Root())
}

// describeRandomEdits writes all that is replicated, stored or estimated about the trees of one seed. The
// estimates that depend on the size of a pointer go to native.
func describeRandomEdits(t *testing.T, seed uint64, portable, native io.Writer) {
	var results []*Result
	w, trees := layoutWrites{nestedWrites{rand.New(rand.NewPCG(seed, 12)), 2}}, []*Tree{New()}
	for _, text := range []string{`rows[a = 1]`, `rows[] {a, b}`, `a[b > 1] {a}`} {
		q, err := ParseQueryText(text)
		must(t, err)
		results = append(results, q.Result(trees[0]))
	}
	routed, err := ParseQueryText(`rows[a = 1]`)
	must(t, err)
	slice, _ := Internals.RouteOf(routed).Slice(trees[0], nil)
	for round := range 30 {
		old := trees[round]
		e := old.Edit()
		Internals.KeepJournal(e)
		for range 1 + w.IntN(6) {
			if w.IntN(8) == 0 {
				mark := e.Mark()
				fmt.Fprintln(portable, w.apply(e) == nil)
				e.Rollback(mark)
			}
			fmt.Fprintln(portable, w.apply(e) == nil)
			e.Commit()
		}
		next := e.Tree()
		undone, journal := next.Edit(), Internals.Journal(e)
		for i := range journal {
			write := journal[len(journal)-1-i]
			encoded, _ := Internals.AppendWrite(nil, write, 1<<24)
			fmt.Fprintln(portable, encoded, write.EncodedBytes(), Internals.UndoMemory(undone, encoded), Internals.RedoMemory(undone, write))
			fmt.Fprintln(native, write.Bytes())
			must(t, Internals.Undo(undone, encoded, write.Revision))
		}
		describeTree(t, portable, undone.Tree())

		e = next.Edit()
		switch earlier := trees[w.IntN(len(trees))]; w.IntN(10) {
		case 0:
			Internals.RestorePrepared(e, Internals.PrepareRestore(old, earlier, next.Revision()+1, false), earlier, 0, false)
		case 1:
			p, side := w.path(), next.Edit()
			must(t, side.Set(p.Child("grafted"), ArrayValue(IntValue(int64(round)), w.value(2))))
			Internals.Graft(e, p, side.Tree())
		}
		next = e.Tree()
		check(t, next)
		describeTree(t, portable, next)
		decoded, err := Decode(bytes.NewReader(encode(t, next)))
		must(t, err)
		describeSizes(portable, decoded.Root())

		slice = slice.Next(old, next)
		fmt.Fprintln(portable, Internals.MemoryNotIn(next, old), slice.Memory, slice.Tree.Digest())
		for i, result := range results {
			results[i] = result.Next(old, next)
			structure, value := Internals.MemoryOfResult(results[i])
			fmt.Fprintln(portable, structure, value)
		}
		trees = append(trees, next)
	}
}

// The hashes cover what v0.9.0 computes, whose records keep a leaf and children in separate fields.
func TestLayoutOfRecordsChangesNothingThatAReleaseReports(t *testing.T) {
	tier.Long(t)
	for _, c := range []struct {
		seeds            uint64
		portable, native string
	}{{6, "ba54291bd1cb8c27", "cbdfd681621df120"}, {300, "1cfa8d33f04f316a", "05a960f8dd4927db"}}[:tier.Pick(1, 2)] {
		portable, native := sha256.New(), sha256.New()
		for seed := range c.seeds {
			describeRandomEdits(t, seed, portable, native)
		}
		if got := fmt.Sprintf("%.8x", portable.Sum(nil)); got != c.portable {
			t.Errorf("%d seeds: got %s, want %s", c.seeds, got, c.portable)
		}
		if got := fmt.Sprintf("%.8x", native.Sum(nil)); got != c.native && bits.UintSize == 64 {
			t.Errorf("%d seeds: the sizes of writes give %s, want %s", c.seeds, got, c.native)
		}
	}
}
