package tree

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

func TestSpliceEqualsSettingTheWholeArray(t *testing.T) {
	for seed := range uint64(tier.Pick(40, 200)) {
		w := resultGenerator{rand.New(rand.NewPCG(seed, 5)), false}
		draw := func(n int) (elements []Value) {
			for range n {
				elements = append(elements, w.value(w.IntN(3)))
			}
			return elements
		}
		at, old := Path{"a", "list"}, draw(w.IntN(150))
		first := New().Edit()
		must(t, first.Set(at, ArrayValue(old...)))
		before := first.Tree()
		from, tail := w.IntN(len(old)+1), draw(w.IntN(2)*w.IntN(150))

		spliced, set, redone := before.Edit(), before.Edit(), before.Edit()
		Internals.KeepJournal(spliced)
		must(t, spliced.Splice(at, from, ArrayValue(tail...)))
		must(t, set.Set(at, ArrayValue(append(old[:from], tail...)...)))
		for _, write := range Internals.Journal(spliced) {
			Internals.Redo(redone, write)
		}
		check(t, spliced.Tree())
		check(t, set.Tree())
		if want := set.Tree().Digest(); spliced.Tree().Digest() != want || redone.Tree().Digest() != want {
			t.Fatalf("seed %d: spliced %v, redone %v, want %v", seed, spliced.Tree().Digest(), redone.Tree().Digest(), want)
		}
	}
}

// A watch replays only the writes that concern it, so the array may be missing.
func TestRedoOfASpliceWithoutTheArray(t *testing.T) {
	e := New().Edit()
	Internals.KeepJournal(e)
	must(t, e.Set(Path{"list"}, ArrayValue(IntValue(0), IntValue(1), IntValue(2))))
	must(t, e.Splice(Path{"list"}, 1, ArrayValue(IntValue(7))))
	partial := New().Edit()
	Internals.Redo(partial, Internals.Journal(e)[1])
	if item, _ := partial.Tree().Get(Path{"list", "1"}); item.Value().Int() != 7 {
		t.Errorf("got %v, want 7 at list.1", partial.Tree().Root().Value())
	}
	if err := e.Splice(Path{"list"}, 3, ArrayValue()); !errors.Is(err, ErrInvalid) {
		t.Errorf("splice beyond the end: %v", err)
	}
}

func TestReplacingAWideItemEqualsRemovingItsChildren(t *testing.T) {
	first := New().Edit()
	for i := range 5000 {
		must(t, first.Set(Path{"wide", indexKey(i)}, IntValue(int64(i))))
	}
	before := first.Tree()
	small := ObjectValue(map[string]Value{"7": IntValue(7), "9": IntValue(0), "new": IntValue(1)})
	replaced, removed := before.Edit(), before.Edit()
	must(t, replaced.Replace(Path{"wide"}, small))
	for i := range 5000 {
		if i != 7 && i != 9 {
			must(t, removed.Remove(Path{"wide", indexKey(i)}))
		}
	}
	must(t, removed.Set(Path{"wide"}, small))
	if check(t, replaced.Tree()); replaced.Tree().Digest() != removed.Tree().Digest() {
		t.Errorf("got %v with another digest", replaced.Tree().Root().Value())
	}
	if allocs := testing.AllocsPerRun(1, func() { must(t, before.Edit().Replace(Path{"wide"}, small)) }); allocs > 40 {
		t.Errorf("%v allocations, want a number that does not depend on the old item", allocs)
	}
}

func TestMoveKeepsContentAndMetadata(t *testing.T) {
	e := New().Edit()
	must(t, e.Set(Path{"a", "x", "y"}, IntValue(1)))
	must(t, e.Set(Path{"b", "taken"}, IntValue(2)))
	before := e.Tree()
	for want, paths := range map[error][2]Path{
		ErrExists: {{"a", "x"}, {"b", "taken"}}, ErrNotFound: {{"a", "x"}, {"c", "z"}}, ErrInvalid: {{"a"}, {"a", "z"}},
	} {
		if err := e.Move(paths[0], paths[1]); !errors.Is(err, want) {
			t.Errorf("move %v to %v: %v, want %v", paths[0], paths[1], err, want)
		}
	}
	must(t, e.Move(Path{"a", "x"}, Path{"b", "z"}))
	check(t, before)
	check(t, e.Tree())
	moved, _ := e.Get(Path{"b", "z"})
	if got := e.Tree().Root().Value().String(); got != `{"a":{},"b":{"taken":2,"z":{"y":1}}}` || moved.Created() != 1 {
		t.Errorf("got %s, created at revision %d", got, moved.Created())
	}
}

func TestMeasuresAndEncodersAgreeWithTheTree(t *testing.T) {
	for seed := range uint64(tier.Pick(40, 200)) {
		w := resultGenerator{rand.New(rand.NewPCG(seed, 6)), false}
		v := ArrayValue(w.value(3), ArrayValue(make([]Value, w.IntN(120))...), BytesValue(make([]byte, w.IntN(50_000))), w.value(2))
		e := New().Edit()
		must(t, e.Set(Path{""}, v))
		item, _ := e.Get(Path{""})
		size, encoded := v.Size(), Internals.AppendValue(nil, v)
		if size.Items != item.Count()+1 || size.Bytes != item.Bytes() {
			t.Fatalf("seed %d: size %+v, want %d items and %d bytes", seed, size, item.Count()+1, item.Bytes())
		}
		if items, parents, rest := Internals.SkipValue(append(encoded, 1)); items < size.Items || parents != size.Parents || len(rest) != 1 {
			t.Fatalf("seed %d: skipped %d items and %d parents up to %d bytes, want %+v", seed, items, parents, len(rest), size)
		}
		var written bytes.Buffer
		must(t, Internals.WriteValue(&written, v))
		appended, complete := Internals.AppendItem(nil, item, len(encoded))
		_, fits := Internals.AppendItem(nil, item, len(encoded)-1)
		if !bytes.Equal(written.Bytes(), encoded) || !bytes.Equal(appended, encoded) || !complete || fits {
			t.Fatalf("seed %d: the encodings differ; complete %t, fits in less %t", seed, complete, fits)
		}
	}
}
