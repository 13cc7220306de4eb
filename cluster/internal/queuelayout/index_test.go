package queuelayout

import (
	"fmt"
	"testing"

	"example.com/gstate/tree"
)

// The index of a small queue is built for each put with a unique key.
func TestUniqueKeysCostNoIndexOfAges(t *testing.T) {
	const tasks = 10
	path, edit := tree.Path{"q"}, tree.New().Edit()
	for i := range int64(tasks) {
		if err := edit.Set(tree.Path{"q", SequenceTasks, "s", fmt.Sprint(i+1, "-0"), FieldSince}, tree.IntValue(1000+i)); err != nil {
			t.Fatal(err)
		}
	}
	edit.Commit()
	queue, _ := edit.Tree().Get(path)
	var x Indexes
	if allocs := testing.AllocsPerRun(10, func() { x.Holders(path, queue, "u") }); allocs > 3*tasks {
		t.Errorf("%v allocations for %d tasks", allocs, tasks)
	}
}
