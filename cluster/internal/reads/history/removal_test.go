package history

import (
	"strconv"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func TestOnlyALargeWriteWaitsForOneLargeRemoval(t *testing.T) {
	var store Store
	s := newSource(t)
	for i, c := range []struct {
		removed int
		waits   bool
	}{{100_000, false}, {0, false}, {100_000, true}, {0, true}} {
		s.write(1)
		state := s.Machine.State()
		state.Changes = []fsm.Change{{Revision: s.revision()}}
		state.Changes[0].SetEffects(fsm.Effects{Temporary: make([]tree.Path, c.removed)})
		if waits := store.enqueue(state) >= queueBytes; waits != c.waits {
			t.Errorf("write %d waits: %v", i, waits)
		}
	}
}

func TestDeferredTemporaryItemsAreStored(t *testing.T) {
	const n = 1100
	s := newSource(t)
	s.Machine.DeferTemporary()
	for i := range n {
		s.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"sessions", strconv.Itoa(i)}}, protocol.Operation{Kind: protocol.OpExpire, Value: tree.IntValue(1)})
	}
	s.Operate(protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"sessions"}})
	change, stored := s.Machine.State().Changes[0], 0
	for data := appendRemovals(nil, change); len(data) > 0; stored++ {
		var err error
		if _, data, err = consumeRemoval(data); err != nil {
			t.Fatal(err)
		}
	}
	if len(change.Effects().Temporary) > 0 || stored != n {
		t.Errorf("%d items are listed at once and %d are stored, want 0 and %d", len(change.Effects().Temporary), stored, n)
	}
}
