package fsm

import (
	"runtime"
	"testing"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

// setsInEntries returns entries from index 2 on, which together set one item n times in the given session.
func setsInEntries(session uint64, n, entries int, value func(i int) int64) (logs []*raft.Log) {
	for e := range entries {
		var commands [][]byte
		for i := e * n / entries; i < (e+1)*n/entries; i++ {
			header := protocol.Header{Session: session, Sequence: uint64(i + 1), Floor: uint64(i + 1)}
			commands = append(commands, applyCommand(header, nil, []protocol.Operation{{Kind: protocol.OpSet, Path: tree.Path{"a"}, Value: tree.IntValue(value(i))}}))
		}
		logs = append(logs, commandLog(uint64(2+e), commands...))
	}
	return logs
}

func TestBatchAllocatesNoMoreForSeveralEntries(t *testing.T) {
	allocated := func(entries int) uint64 {
		m := New(nil)
		logs := setsInEntries(opened(t, m, 1), 2000, entries, func(i int) int64 { return int64(i) })
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		m.ApplyBatch(logs)
		runtime.ReadMemStats(&after)
		return after.TotalAlloc - before.TotalAlloc
	}
	if one, eight := allocated(1), allocated(8); eight > one+one/10 {
		t.Errorf("the commands allocate %d bytes in one entry, and %d in eight", one, eight)
	}
}

func TestChangeRetainsNothingForCommandsWithoutEffect(t *testing.T) {
	tier.Long(t)
	const batches = 50
	for _, entries := range []int{1, 8} {
		var kept [][]Change
		before := liveHeap()
		for range batches {
			m := New(func(s State) { kept = append(kept, s.Changes) })
			m.ApplyBatch(setsInEntries(opened(t, m, 1), 2000, entries, func(int) int64 { return 1 }))
		}
		retained := (liveHeap() - before) / batches
		if last := kept[len(kept)-1]; len(last) != 1 || len(last[0].Writes) != 1 || retained > 8<<10 {
			t.Errorf("%d entries: a batch with %d changes retains %d bytes", entries, len(last), retained)
		}
	}
}
