package fsm

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"strings"
	"testing"

	"example.com/gstate/tree"
)

func growthPath(r *rand.Rand) (path tree.Path) {
	for range 1 + r.IntN(3) {
		path = append(path, string(rune('a'+r.IntN(3))))
	}
	return path
}

func growthValue(r *rand.Rand, depth int) tree.Value {
	switch r.IntN(2 + 2*min(depth, 1)) {
	case 0:
		return tree.IntValue(r.Int64N(5))
	case 1:
		return tree.StringValue(strings.Repeat("x", r.IntN(500)))
	case 2:
		elements := make([]tree.Value, r.IntN(12))
		for i := range elements {
			elements[i] = growthValue(r, depth-1)
		}
		return tree.ArrayValue(elements...)
	}
	return tree.ObjectValue(map[string]tree.Value{growthPath(r)[0]: growthValue(r, depth-1), growthPath(r)[0]: growthValue(r, depth-1)})
}

func TestMemoryDeltaBoundsWhatEachOperationAdds(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	state, applied := New(nil).State(), map[OperationKind]bool{}
	for range 4000 {
		o := Operation{Kind: OpSet + OperationKind(r.IntN(int(OpOnLeave))), Path: growthPath(r), Value: growthValue(r, 2)}
		if r.IntN(20) == 0 {
			o.Kind = OpDeleteWhenEmpty
		}
		switch o.Kind {
		case OpExpire, OpEphemeral:
			o.Value = tree.IntValue(60_000)
		case OpKeepWhile:
			o.Keeper = growthPath(r)
		case OpOnLeave:
			o.Leave = []Operation{{Kind: OpDelete, Path: growthPath(r)}}
		}
		transaction := Transaction{Operations: []Operation{o}}
		body, err := EncodeBody(transaction)
		if err != nil {
			continue
		}
		g, before := state.MemoryDelta(transaction), state.Memory()
		draft := newDraft(state.Tree, state.Lives)
		draft.session = 1
		if draft.Apply(transaction).Code == CodeOK {
			applied[o.Kind] = true
		}
		state.Tree, state.Lives = draft.Tree(), draft.lifetimes.edit.Tree()
		// The lifetime index creates its top-level keys on demand, and sizes are rounded.
		slack := int64(16)
		if g.Leases {
			slack = tree.EstimateMemory(4, 100)
		}
		if grown := state.Memory() - before; grown > min(g.Net, g.Gross-g.Freed)+slack && grown > 0 || g.Gross > 2*int64(BodyGrowth(body).Values+BodyGrowth(body).Lifetimes) {
			t.Fatalf("%v at %v with %d bytes added %d, estimated %+v", o.Kind, o.Path, len(body), grown, g)
		}
	}
	if len(applied) != int(OpOnLeave)+1 {
		t.Errorf("only these kinds were applied: %v", applied)
	}
}

func TestReadingABackupStopsAtTheMemoryLimit(t *testing.T) {
	edit := tree.New().Edit()
	if err := edit.Set(tree.Path{"a"}, tree.ArrayValue(make([]tree.Value, 30_000)...)); err != nil {
		t.Fatal(err)
	}
	backup := Backup{Tree: edit.Tree(), Lives: []Operation{{Kind: OpExpire, Path: tree.Path{"a"}, Value: tree.IntValue(1000)}}}
	var encoded bytes.Buffer
	if err := backup.Encode(&encoded); err != nil {
		t.Fatal(err)
	}
	for limit, want := range map[int64]error{backup.Memory(): nil, backup.Memory() - 1: ErrQuota, 1 << 20: ErrQuota} {
		source := bytes.NewReader(encoded.Bytes())
		if _, err := DecodeBackupWithin(source, limit); !errors.Is(err, want) {
			t.Errorf("limit %d: got %v, want %v", limit, err, want)
		}
		if limit == 1<<20 && source.Len() < encoded.Len()/2 {
			t.Errorf("only %d of %d bytes were left unread", source.Len(), encoded.Len())
		}
	}
}
