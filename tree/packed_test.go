package tree

import (
	"bytes"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"testing"
)

// Random writes take records across each limit of packing, within one draft and across drafts.
func TestPackingDependsOnlyOnTheContent(t *testing.T) {
	for seed := range uint64(20) {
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
			p, v := Path{fmt.Sprint("r", r.IntN(2)), indexKey(r.IntN(maxPackedLeaves + 4))}, value()
			kind, from, tail := r.IntN(20), r.IntN(maxPackedLeaves), series(r.IntN(maxPackedLeaves+2), value)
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
	if got.Digest() != want.Digest() || got.Root().Memory() != memory || got.Root().Value().MemoryAt("") != memory {
		t.Fatalf("got %v of %d bytes, want %v of %d", got.Root().Value(), got.Root().Memory(), want.Root().Value(), memory)
	}
	var encoded bytes.Buffer
	must(t, got.Encode(&encoded))
	decoded, err := DecodeWithin(bytes.NewReader(encoded.Bytes()), memory)
	must(t, err)
	check(t, decoded)
	if _, err := DecodeWithin(&encoded, memory-1); !errors.Is(err, ErrMemory) {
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
