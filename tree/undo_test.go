package tree

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// pastChange is a change with the tree before it.
type pastChange struct {
	before   *Tree
	revision uint64
	writes   []EncodedWrite
}

// randomPast applies random changes in one draft, which modifies its records in place, and
// encodes them afterwards. A second draft that publishes each change provides the trees.
func randomPast(t testing.TB, seed uint64) (changes []pastChange, last *Tree) {
	w := resultGenerator{rand.New(rand.NewPCG(seed, 5)), seed%3 == 0}
	wide := make(map[string]Value)
	for i := range 150 {
		wide[fmt.Sprint("k", i)] = IntValue(int64(i))
	}
	wide["a"], wide["b"] = w.value(2), w.value(2)
	edit := New().Edit()
	Internals.KeepJournal(edit)
	for range 25 {
		for range 1 + w.IntN(3) {
			switch w.IntN(12) {
			case 0:
				must(t, edit.Set(Path{"a"}, ObjectValue(wide)))
			case 1:
				_ = edit.Replace(Path{"a"}, ObjectValue(map[string]Value{"a": w.value(2), "c": w.value(1)}))
			case 2:
				_ = edit.Splice(Path{"b"}, w.IntN(2), ArrayValue(w.value(1), w.value(0)))
			case 3:
				must(t, edit.Set(Path{"b"}, ArrayValue(w.value(1), w.value(1), w.value(1), w.value(0))))
			case 4:
				mark := edit.Mark()
				w.write(edit)
				edit.Rollback(mark)
			default:
				w.write(edit)
			}
		}
		edit.Commit()
	}
	last = edit.Tree()
	again := New().Edit()
	for _, write := range Internals.Journal(edit) {
		if len(changes) == 0 || changes[len(changes)-1].revision != write.Revision {
			changes = append(changes, pastChange{before: again.Tree(), revision: write.Revision})
		}
		encoded, _ := Internals.AppendWrite(nil, write, math.MaxInt)
		decoded, err := EncodedWrite(encoded).Decode(write.Revision)
		must(t, err)
		if decoded.existingDepth != write.existingDepth {
			t.Fatalf("seed %d: existing depth %d, want %d", seed, decoded.existingDepth, write.existingDepth)
		}
		Internals.Redo(again, decoded)
		changes[len(changes)-1].writes = append(changes[len(changes)-1].writes, encoded)
	}
	if again.Tree().Digest() != last.Digest() {
		t.Fatalf("seed %d: the decoded writes give %v, want %v", seed, again.Tree().Root().Value(), last.Root().Value())
	}
	return changes, last
}

func TestUndoReproducesEveryEarlierTree(t *testing.T) {
	for seed := range uint64(tier.Pick(60, 300)) {
		changes, last := randomPast(t, seed)
		stepwise, direct := last.Edit(), last.Edit()
		for _, change := range slices.Backward(changes) {
			for _, write := range slices.Backward(change.writes) {
				must(t, errors.Join(Internals.Undo(stepwise, write, change.revision), Internals.Undo(direct, write, change.revision)))
			}
			got := stepwise.Tree()
			if check(t, got); got.Digest() != change.before.Digest() || got.Root().Newest() != change.before.Root().Newest() {
				t.Fatalf("seed %d: undoing revision %d gives %v, want %v", seed, change.revision, got.Root().Value(), change.before.Root().Value())
			}
		}
		if got := direct.Tree(); got.Digest() != New().Digest() {
			t.Fatalf("seed %d: undoing everything leaves %v", seed, got.Root().Value())
		}
	}
}

// narrowingPaths are above, at and below the items that randomPast writes.
var narrowingPaths = []Path{{"a"}, {"a", "a"}, {"a", "k7"}, {"b", "0"}, {"b", "1"}, {"b", "3", "a"}, {"a", "b", "c"}, {"a", "a", "0"}, {"a", "b", "a", "b"}}

// narrowed returns what is left of the writes of a change for the item at p.
func (c pastChange) narrowed(t *testing.T, p Path) (writes []EncodedWrite) {
	for _, write := range c.writes {
		narrow, err := write.AppendNarrowed(nil, p)
		if must(t, err); len(narrow) > 0 {
			writes = append(writes, narrow)
		}
	}
	return writes
}

func wantSameItem(t *testing.T, what string, got, want *Tree, p Path) {
	t.Helper()
	if got, want := Internals.Extract(got, 0, p), Internals.Extract(want, 0, p); got.Digest() != want.Digest() {
		t.Fatalf("%s: %v is %v, want %v", what, p, got.Root().Value(), want.Root().Value())
	}
}

func TestUndoOfNarrowedWritesReproducesTheItem(t *testing.T) {
	replaced := 0
	for seed := range uint64(tier.Pick(30, 150)) {
		changes, last := randomPast(t, seed)
		for _, path := range narrowingPaths {
			edit := Internals.Extract(last, last.Revision(), path).Edit()
			for _, change := range slices.Backward(changes) {
				what, empty, complete := fmt.Sprint("seed ", seed, ", before revision ", change.revision), New().Edit(), false
				for _, write := range slices.Backward(change.narrowed(t, path)) {
					must(t, errors.Join(Internals.Undo(edit, write, change.revision), Internals.Undo(empty, write, change.revision)))
					complete = complete || write.Replaces(path)
				}
				if wantSameItem(t, what, edit.Tree(), change.before, path); complete {
					wantSameItem(t, what+", from an empty tree", empty.Tree(), change.before, path)
					replaced++
				}
			}
		}
	}
	if replaced < 1000 {
		t.Errorf("only %d changes replace an item", replaced)
	}
}

func TestRedoOfNarrowedWritesReproducesTheItem(t *testing.T) {
	for seed := range uint64(tier.Pick(30, 150)) {
		changes, _ := randomPast(t, seed)
		for _, path := range narrowingPaths {
			encodedFirst, decodedFirst := New().Edit(), New().Edit()
			for _, change := range changes {
				what := fmt.Sprint("seed ", seed, ", before revision ", change.revision)
				wantSameItem(t, what, encodedFirst.Tree(), change.before, path)
				wantSameItem(t, what, decodedFirst.Tree(), change.before, path)
				for _, encoded := range change.narrowed(t, path) {
					write, err := encoded.Decode(change.revision)
					must(t, err)
					Internals.Redo(encodedFirst, write)
				}
				for _, encoded := range change.writes {
					write, _ := encoded.Decode(change.revision)
					if write, affects := write.Narrow(path); affects {
						Internals.Redo(decodedFirst, write)
					}
				}
			}
		}
	}
}

// TestItemIsRestoredAfterASiblingRecreatedItsParent covers the replacement of a large object, which
// records the dropped children as one step.
func TestItemIsRestoredAfterASiblingRecreatedItsParent(t *testing.T) {
	edit, item := New().Edit(), Path{"a", "b", "c"}
	for i := range 200 {
		must(t, edit.Set(Path{"a", fmt.Sprint(i)}, IntValue(1)))
	}
	must(t, edit.Set(item, IntValue(2)))
	before := edit.Tree()
	Internals.KeepJournal(edit)
	must(t, errors.Join(edit.Replace(Path{"a"}, ObjectValue(nil)), edit.Set(Path{"a", "b", "sibling"}, IntValue(3))))
	undone, change := edit.Tree().Edit(), pastChange{}
	for _, write := range Internals.Journal(edit) {
		encoded, _ := Internals.AppendWrite(nil, write, math.MaxInt)
		change.writes = append(change.writes, encoded)
	}
	for _, write := range slices.Backward(change.narrowed(t, item)) {
		must(t, Internals.Undo(undone, write, 2))
	}
	wantSameItem(t, "undone", undone.Tree(), before, item)
}

func TestDiffValuesEqualsTheDeltasOfASubtree(t *testing.T) {
	for seed := range uint64(tier.Pick(10, 50)) {
		changes, last := randomPast(t, seed)
		for _, change := range changes {
			for _, path := range append(narrowingPaths[:4:4], nil) {
				old, _ := change.before.Get(path)
				now, _ := last.Get(path)
				same := func(c Change, d Delta) bool {
					return c.Path.Equal(d.Path) && c.Old.Exists() == d.Was && c.New.Exists() == d.Is && c.Old.Value().Equal(d.Old) && c.New.Value().Equal(d.New)
				}
				got, want := slices.Collect(DiffValues(old, now, path)), Subtree(path).Result(last).Deltas(Subtree(path).Result(change.before))
				if !slices.EqualFunc(got, want, same) {
					t.Fatalf("seed %d, revision %d, %v: got %v, want %v", seed, change.revision, path, got, want)
				}
			}
		}
	}
}

func TestExtractKeepsOnlyTheGivenItems(t *testing.T) {
	edit := New().Edit()
	for _, p := range []Path{{"a", "x", "deep"}, {"a", "y"}, {"b"}} {
		must(t, edit.Set(p, IntValue(1)))
		edit.Commit()
	}
	whole := edit.Tree()
	part := Internals.Extract(whole, 7, Path{"a", "x"}, Path{"a", "x", "deep"}, Path{"missing"}, Path{"b", "below"})
	check(t, part)
	got, _ := part.Get(Path{"a", "x"})
	if text := part.Root().Value().String(); text != `{"a":{"x":{"deep":1}}}` || part.Revision() != 7 || got.Created() != 1 {
		t.Errorf("got %s at revision %d, created at %d", text, part.Revision(), got.Created())
	}
	if Internals.Extract(whole, 3, Path{"b"}, nil).Digest() != whole.Digest() {
		t.Error("the empty path does not extract the whole tree")
	}
}

func TestAppendWriteGivesUpOnALargeRemoval(t *testing.T) {
	edit := New().Edit()
	for i := range 1000 {
		must(t, edit.Set(Path{"big", fmt.Sprint(i)}, IntValue(1)))
	}
	edit = edit.Tree().Edit()
	Internals.KeepJournal(edit)
	must(t, edit.Remove(Path{"big"}))
	edit.Tree()
	if encoded, complete := Internals.AppendWrite(nil, Internals.Journal(edit)[0], 1000); complete || len(encoded) > 0 {
		t.Errorf("encoded %d bytes, complete: %t", len(encoded), complete)
	}
}

// FuzzEncodedWrite checks that no input makes decoding, redoing or undoing a write panic.
func FuzzEncodedWrite(f *testing.F) {
	changes, last := randomPast(f, 1)
	for _, change := range changes {
		f.Add([]byte(change.writes[0]))
	}
	f.Fuzz(func(t *testing.T, data []byte) {
		write := EncodedWrite(data)
		if narrow, err := write.AppendNarrowed(nil, Path{"a", "b"}); err == nil && len(data)%2 == 0 && len(narrow) > 0 {
			write = narrow
		}
		write.Replaces(Path{"a", "b"})
		write.DecodeMemory()
		Internals.UndoMemory(last.Edit(), write)
		decoded, err := write.Decode(100)
		if err == nil {
			Internals.Redo(last.Edit(), decoded)
		}
		edit := last.Edit()
		if err = cmp.Or(err, Internals.Undo(edit, write, 100)); err == nil {
			edit.Tree()
		} else if !errors.Is(err, ErrCorrupt) {
			t.Fatal(err)
		}
	})
}

func TestEncodingALargeRemovalAllocatesOnce(t *testing.T) {
	edit := New().Edit()
	if err := edit.Set(Path{"list"}, ArrayValue(make([]Value, 50_000)...)); err != nil {
		t.Fatal(err)
	}
	edit = edit.Tree().Edit()
	Internals.KeepJournal(edit)
	if err := edit.Remove(Path{"list"}); err != nil {
		t.Fatal(err)
	}
	edit.Tree()
	if allocations := testing.AllocsPerRun(1, func() { Internals.AppendWrite(make([]byte, 0, 100), Internals.Journal(edit)[0], 1<<30) }); allocations > 4 {
		t.Errorf("%v allocations", allocations)
	}
}

// A reader of the history measures its draft whenever the estimates have added a quarter, so estimates that
// are far too high make it slow.
func TestUndoMemoryIsCloseToTheGrowthOfALongRun(t *testing.T) {
	const items = 20_000
	at := func(i int) Path { return Path{"groups", indexKey(i % 20), indexKey(i / 20)} }
	e := New().Edit()
	for i := range items {
		must(t, e.Set(at(i), IntValue(0)))
	}
	e = e.Tree().Edit()
	Internals.KeepJournal(e)
	for i := range items {
		must(t, e.Set(at(i*7919%items), IntValue(1)))
		e.Commit()
	}
	last := e.Tree()
	draft, estimate := last.Edit(), int64(0)
	for n, write := range slices.Backward(Internals.Journal(e)) {
		encoded, _ := Internals.AppendWrite(nil, write, math.MaxInt)
		estimate += Internals.UndoMemory(draft, encoded)
		must(t, Internals.Undo(draft, encoded, write.Revision))
		if n%1999 != 0 {
			continue
		}
		root, _ := draft.Get(nil)
		if grown := Internals.MemoryBeyond(root, last.Root()); estimate < grown*3/4 || n == 0 && estimate > 2*grown {
			t.Fatalf("with %d writes left, the estimates add up to %d bytes, and the draft has grown by %d", n, estimate, grown)
		}
	}
}
