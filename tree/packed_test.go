package tree

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/internal/testkit/tier"
)

// Random writes take records across each limit of packing, within one draft and across drafts.
func TestMemoryDependsOnlyOnTheContent(t *testing.T) {
	for seed := range uint64(tier.Pick(4, 20)) {
		r := rand.New(rand.NewPCG(seed, 0))
		value := func() Value {
			switch r.IntN(40) {
			case 0:
				return LinkValue(Path{"a"})
			case 1:
				return ArrayValue(IntValue(1))
			case 2, 3:
				return StringValue(strings.Repeat("x", r.IntN(maxPackedBytes)))
			}
			return []Value{{}, BoolValue(true), IntValue(r.Int64() - r.Int64()), FloatValue(r.Float64()), BytesValue(nil), StringValue("é")}[r.IntN(6)]
		}
		batched, single := New().Edit(), New().Edit()
		for range 2000 {
			p, v := Path{fmt.Sprint("r", r.IntN(2)), indexKey(r.IntN(maxKeptChildren + 4))}, value()
			kind, from, tail := r.IntN(20), r.IntN(maxPackedChildren), series(r.IntN(maxKeptChildren+2), value)
			for _, e := range []*Edit{batched, single} {
				switch kind {
				case 0:
					must(t, e.Set(p[:1], ArrayValue(tail...)))
				case 1, 2:
					_ = e.Splice(p[:1], from, ArrayValue(tail...)) // the item may be no array
				case 3, 4, 5, 6:
					must(t, e.Delete(p))
				default:
					must(t, e.Set(p, v))
				}
				e.Commit()
			}
			if want := single.Tree(); r.IntN(20) == 0 {
				checkCopiesAgree(t, batched.Tree(), want)
			}
		}
	}
}

func TestMapThatHoversAtALimitKeepsItsStorage(t *testing.T) {
	at := Path{"map"}
	for n := maxPackedChildren - 2; n <= maxKeptChildren+2; n++ {
		e, changes := New().Edit(), 0
		must(t, e.Set(at, fieldsOf(maxPackedChildren-2, mixedField)))
		must(t, e.Set(at, fieldsOf(n, mixedField)))
		for i := range 10 {
			was := e.root.descend(at).isPacked()
			if i%2 == 0 {
				must(t, e.Set(at.Child("extra"), IntValue(1)))
			} else {
				must(t, e.Remove(at.Child("extra")))
			}
			if e.root.descend(at).isPacked() != was {
				changes++
			}
			checkCopiesAgree(t, e.Tree(), e.Tree())
		}
		if changes > 1 {
			t.Errorf("a map of %d children was packed or unpacked %d times", n, changes)
		}
	}
}

func TestLargestBlockFitsItsTotals(t *testing.T) {
	limits := keepLimits()
	saved := savedUnits(limits.items * (itemMemory - packedItemMemory) / savedUnit)
	want := totals{bytes: limits.bytes, count: int32(limits.items), saved: savedMemory{saved.bytes(), saved}}
	if got := totalsOfWord(want.word()); got != want {
		t.Errorf("in a block: got %+v, want %+v", got, want)
	}
	c := noChildren(0, false)
	c.add(totals{}, want)
	if got := c.totals(); got != want {
		t.Errorf("in a record: got %+v, want %+v", got, want)
	}
}

func series(n int, next func() Value) (values []Value) {
	for range n {
		values = append(values, next())
	}
	return values
}

func checkCopiesAgree(t *testing.T, got, want *Tree) {
	t.Helper()
	check(t, got)
	check(t, want)
	memory := want.Root().Memory()
	if got.Digest() != want.Digest() || got.Root().Memory() != memory || Internals.MemoryAt(got.Root().Value(), "") != memory {
		t.Fatalf("got %v of %d bytes, want %v of %d", got.Root().Value(), got.Root().Memory(), want.Root().Value(), memory)
	}
	var encoded bytes.Buffer
	must(t, got.Encode(&encoded))
	decoded, err := Internals.DecodeWithin(bytes.NewReader(encoded.Bytes()), memory)
	must(t, err)
	check(t, decoded)
	if _, err := Internals.DecodeWithin(&encoded, memory-1); !errors.Is(err, ErrMemory) {
		t.Fatalf("decoding %d bytes with a smaller limit gives %v", memory, err)
	}
}

func TestPackedLeavesBehaveLikeOthers(t *testing.T) {
	old, p := treeOf(t, `{"a":{"b":"x","c":2}}`), Path{"a", "b"}
	if n := testing.AllocsPerRun(10, func() {
		item, _ := old.Get(p)
		if again, _ := old.Get(p); item != again || item.Value().Str() != "x" || item.Version() != 1 || item.Bytes() != 2 {
			t.Error("the item differs")
		}
	}); n > 0 {
		t.Errorf("reading a leaf takes %v allocations", n)
	}
	e := old.Edit()
	must(t, e.Set(Path{"a", "c"}, IntValue(3)))
	if result := Subtree(p).Result(old); result.Next(old, e.Tree()) != result {
		t.Error("a write of a sibling changes the result")
	}
}

// A draft modifies its own records in place, while packing and unpacking replace them with copies.
// The reference sets a mark before each operation, so it owns no earlier record.
func TestWritesInPlaceSurvivePackingAndUnpacking(t *testing.T) {
	for seed := range uint64(tier.Pick(600, 3000)) {
		r := rand.New(rand.NewPCG(seed, 7))
		element := func() Value {
			leaf := IntValue(r.Int64N(3))
			return []Value{leaf, leaf, ArrayValue(leaf), ObjectValue(map[string]Value{"0": leaf})}[r.IntN(4)]
		}
		inPlace, copying := New().Edit(), New().Edit()
		for range 12 {
			at, list := Path{"list"}, ArrayValue(series(r.IntN(5), element)...)
			child, value, from := at.Child(indexKey(r.IntN(4))), element(), r.IntN(3)
			apply := []func(*Edit) error{
				func(e *Edit) error { return e.Splice(at, from, list) },
				func(e *Edit) error { return e.Splice(at, 0, list) },
				func(e *Edit) error { return e.Set(at, list) },
				func(e *Edit) error { return e.Set(child, value) },
				func(e *Edit) error { return e.Replace(child, value) },
				func(e *Edit) error { return e.Remove(child.Child("0")) },
				func(e *Edit) error { return e.Move(child, at.Child(indexKey(from))) },
			}[r.IntN(7)]
			copying.Mark()
			if got, want := apply(inPlace), apply(copying); (got == nil) != (want == nil) {
				t.Fatalf("seed %d: got the error %v, want %v", seed, got, want)
			}
		}
		got, want := inPlace.Tree(), copying.Tree()
		if check(t, got); got.Digest() != want.Digest() {
			t.Fatalf("seed %d: got %v, want %v", seed, got.Root().Value(), want.Root().Value())
		}
	}
}

func TestPackingOnlyLeavesChangesNoDigest(t *testing.T) {
	unpacked := 0
	for seed := range uint64(tier.Pick(4, 20)) {
		flat, nested := New().Edit(), New().Edit()
		Internals.PackOnlyLeaves(flat)
		w, same := nestedWrites{rand.New(rand.NewPCG(seed, 12)), 2}, nestedWrites{rand.New(rand.NewPCG(seed, 12)), 2}
		for i := range 150 {
			if _, _ = w.apply(flat), same.apply(nested); i%3 > 0 {
				continue
			}
			got, want := flat.Tree(), nested.Tree()
			if got.Digest() != want.Digest() || Internals.UnpackedMemory(got.Root()) != Internals.UnpackedMemory(want.Root()) {
				t.Fatalf("seed %d: got %v, want %v", seed, got.Root().Value(), want.Root().Value())
			}
			if got.Root().Memory() > want.Root().Memory() {
				unpacked++
			}
		}
	}
	if unpacked == 0 {
		t.Error("the draft has packed everything")
	}
}
