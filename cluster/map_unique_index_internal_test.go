package cluster

import (
	"sync"
	"sync/atomic"
	"testing"

	"example.com/gstate/tree"
)

func TestUniqueIndexIsBuiltOnceAndDelaysNoOtherMap(t *testing.T) {
	large, other, fields := tree.Path{"large"}, tree.Path{"other"}, []string{"email"}
	edit := tree.New().Edit()
	for _, path := range []tree.Path{large, other} {
		err := edit.Set(path, tree.ArrayValue(make([]tree.Value, minIndexedEntries)...))
		if err != nil {
			t.Fatal(err)
		}
	}
	now := edit.Tree()

	var indexes uniqueIndexes
	var builds atomic.Int32
	var callers sync.WaitGroup
	began, finish := make(chan struct{}), make(chan struct{})
	for range 100 {
		callers.Go(func() {
			indexes.ensure(now, large, fields, func() func() {
				close(began)
				<-finish
				builds.Add(1)
				return nil
			})
			if builds.Load() != 2 {
				t.Error("a caller has not waited for the index")
			}
		})
	}
	<-began
	indexes.ensure(now, other, fields, func() func() { builds.Add(1); return nil })
	close(finish)
	callers.Wait()
}
