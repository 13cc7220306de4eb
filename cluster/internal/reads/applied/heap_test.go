package applied

import (
	"fmt"
	"runtime"
	"testing"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

func liveHeap() int {
	var stats runtime.MemStats
	runtime.GC()
	runtime.GC() // a sync.Pool keeps its content for one more cycle
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc)
}

// TestScatteredBulkWritesStayWithinTheLimit writes to every page of a map in each change.
func TestScatteredBulkWritesStayWithinTheLimit(t *testing.T) {
	const limit, items, changes = 2 << 20, 40_000, 60
	p := NewPublisher(fsm.State{Settings: tree.New(), Tree: tree.New()}, limit)
	for change := range changes {
		members := make(map[string]tree.Value)
		for i := change; i < items; i += changes {
			members[fmt.Sprint("u", i)] = tree.IntValue(1)
		}
		edit := p.Tree().Edit()
		tree.Internals.KeepJournal(edit)
		if err := edit.Set(tree.Path{"users"}, tree.ObjectValue(members)); err != nil {
			t.Fatal(err)
		}
		after := edit.Tree()
		p.Publish(fsm.State{Settings: tree.New(), Tree: after, Changes: []fsm.Change{{Revision: after.Revision(), Writes: tree.Internals.Journal(edit)}}})
	}
	with, current := liveHeap(), p.Tree()
	runtime.KeepAlive(p)
	if retained := with - liveHeap(); retained < limit/2 || retained > 2*limit {
		t.Errorf("the recent changes retain %d bytes, with a limit of %d", retained, limit)
	}
	runtime.KeepAlive(current)
}
