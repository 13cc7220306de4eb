package applied_test

import (
	"slices"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/appliedtest"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

func numbers(n int) tree.Value {
	elements := make([]tree.Value, n)
	for i := range elements {
		elements[i] = tree.IntValue(int64(i))
	}
	return tree.ArrayValue(elements...)
}

// TestChangesOfASmallCommandAreLimited shifts an array repeatedly. Each shift overwrites what the last one wrote.
func TestChangesOfASmallCommandAreLimited(t *testing.T) {
	shift := protocol.Operation{Kind: protocol.OpRemoveAt, Path: tree.Path{"list"}, Value: tree.IntValue(0)}
	reject := protocol.Operation{Kind: protocol.OpRemove, Path: tree.Path{"missing"}}
	for name, test := range map[string]struct {
		operations []protocol.Operation
		changes    int
	}{
		"within the limit": {slices.Repeat([]protocol.Operation{shift}, 3), 3},
		"beyond the limit": {slices.Repeat([]protocol.Operation{shift}, 12), 0},
		"rejected":         {append(slices.Repeat([]protocol.Operation{shift}, 12), reject), 2},
	} {
		log := appliedtest.NewLog(t)
		log.Machine.LimitChanges(1 << 20)
		log.Entry(protocol.EncodeRaise(protocol.KnownLevel))
		log.Operate(protocol.Operation{Kind: protocol.OpSet, Path: shift.Path, Value: numbers(1000)})
		set := func(n int64) []byte {
			return log.Command(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"n"}, Value: tree.IntValue(n)})
		}
		entry := protocol.EncodeEntry([][]byte{set(1), log.Command(test.operations...), set(2)})
		log.Machine.Apply(&raft.Log{Index: 100, Term: 1, Type: raft.LogCommand, Data: entry})
		changes := log.Machine.State().Changes
		if len(changes) != test.changes || slices.ContainsFunc(changes, func(c fsm.Change) bool { return len(c.Writes) == 0 }) {
			t.Errorf("%s: %d changes, want %d with writes", name, len(changes), test.changes)
		}
	}
}

func TestVeryLargeChangeIsNotRetainedBehindNewerOnes(t *testing.T) {
	log := appliedtest.NewLog(t)
	recent := applied.NewPublisher(log.Machine.State(), 64<<10)
	log.Operate(protocol.Operation{Kind: protocol.OpSet, Path: tree.Path{"list"}, Value: numbers(10_000)})
	if recent.Publish(log.Machine.State()); recent.OldestRevision() != 0 {
		t.Error("the newest change is not retained")
	}
	log.Set(tree.Path{"n"}, 1)
	if recent.Publish(log.Machine.State()); recent.OldestRevision() != 1 {
		t.Errorf("the oldest revision is %d, want 1", recent.OldestRevision())
	}
}
