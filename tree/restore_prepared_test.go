package tree

import (
	"bytes"
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// mutate makes random writes that add and remove children, pack and unpack them, and change kinds.
func mutate(r *rand.Rand, t *Tree, width, writes int) *Tree {
	e := t.Edit()
	for range writes {
		p := Path{indexKey(r.IntN(2))}
		for range r.IntN(4) {
			p = append(p, indexKey(r.IntN(width)))
		}
		leaf := IntValue(r.Int64N(2))
		if r.IntN(4) == 0 {
			_ = e.Delete(p)
		} else if len(p) > 1 || r.IntN(20) == 0 {
			_ = e.Set(p, []Value{leaf, leaf, leaf, ArrayValue(leaf, leaf), ObjectValue(nil)}[r.IntN(5)])
		}
		e.Commit()
	}
	return e.Tree()
}

func TestPreparedRestoreEqualsAnUnpreparedOne(t *testing.T) {
	for seed := range uint64(tier.Pick(600, 3000)) {
		r := rand.New(rand.NewPCG(seed, 9))
		width := []int{2, 2, 3, 20, 90}[r.IntN(5)]
		common := mutate(r, New(), width, 4*width)
		base, backup := mutate(r, common, width, r.IntN(4)), mutate(r, common, width, r.IntN(4))
		if r.IntN(4) == 0 {
			backup = mutate(r, New(), width, 4*width)
		}
		floor, touch := uint64(1000), r.IntN(3) == 0
		p := Internals.PrepareRestore(base, backup, floor, touch)
		current, from := mutate(r, base, width, r.IntN(4)), mutate(r, backup, width, r.IntN(3))
		switch r.IntN(12) {
		case 0:
			floor = 0
		case 1:
			touch = !touch
		case 2:
			current, from = common, common
		}
		prepared, plain := current.Edit(), current.Edit()
		Internals.KeepJournal(prepared)
		before := prepared.Mark()
		revision := Internals.RestorePrepared(prepared, p, from, floor, touch)
		Internals.JournalDiff(prepared, before)
		Internals.RestoreAt(plain, from, floor, touch)
		got, want := prepared.Tree(), plain.Tree()
		if check(t, got); got.Digest() != want.Digest() || got.Root().Newest() != want.Root().Newest() {
			t.Fatalf("seed %d: got %v, want %v with the same metadata", seed, got.Root().Value(), want.Root().Value())
		}
		var encoded bytes.Buffer
		must(t, Internals.Journal(prepared)[0].Encode(&encoded))
		undone := got.Edit()
		must(t, Internals.Undo(undone, encoded.Bytes(), revision))
		if undone.Tree().root.digest != current.root.digest {
			t.Fatalf("seed %d: undoing gives %v, want %v", seed, undone.Tree().Root().Value(), current.Root().Value())
		}
	}
}

func TestPreparedRestoreBuildsOnlyWhatChangedSince(t *testing.T) {
	wide := func(value int64) *Tree {
		e := New().Edit()
		for i := range 20_000 {
			must(t, e.Set(Path{"wide", indexKey(i)}, IntValue(value)))
		}
		return e.Tree()
	}
	base, backup := wide(1), wide(2)
	p, e := Internals.PrepareRestore(base, backup, 100, true), base.Edit()
	must(t, e.Remove(Path{"wide", "7"}))
	current := e.Tree()
	allocs := testing.AllocsPerRun(1, func() {
		e := current.Edit()
		Internals.KeepJournal(e)
		before := e.Mark()
		Internals.RestorePrepared(e, p, backup, 100, true)
		Internals.JournalDiff(e, before)
		e.Tree()
	})
	if allocs > 100 {
		t.Errorf("%v allocations for one item that changed after the preparation", allocs)
	}
}
