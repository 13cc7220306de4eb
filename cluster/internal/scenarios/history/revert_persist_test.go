package history

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/internal/testcluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The first round runs beside members of the last release, which stop at a prefix that they do not know.
func TestRevertMakesDataBesideAHeldSemaphorePermanentBeforeAndAfterTheRaise(t *testing.T) {
	testcluster.Run(t, 0, nil, func(t *testing.T, v *testcluster.Virtual) {
		ctx, root := t.Context(), tree.Path{"app"}
		note, extra := root.Child("semaphore", "note"), root.Child("extra")
		v.StartAt(protocol.ProtectLevel - 1)
		v.Upgrade("a")
		node := v.Nodes["a"]
		round := func() {
			t.Helper()
			held := scenarios.Must(scenarios.Must(recipe.NewSemaphore(node, root.Child("semaphore"), 1, 0)).Acquire(ctx))
			past := scenarios.Must(node.Apply(ctx, cluster.Put(note, 1))).Revision
			applyAll(ctx, t, node, cluster.Put(note, 2), cluster.Expire(note, time.Hour), cluster.Put(extra, 1))
			_, err := node.Revert(ctx, root, past)
			_, leased := node.Lease(note)
			_, holds := node.Lease(held.Path())
			if err != nil || leased || !holds {
				t.Fatalf("the revert returns %v; the data is leased: %t, the holder is leased: %t", err, leased, holds)
			}
			applyAll(ctx, t, node, cluster.Expire(note, time.Hour), cluster.Put(extra, 1), cluster.OnLeave(extra, cluster.Persist(note)))
			applyAll(ctx, t, node, cluster.Persist(note), cluster.Delete(extra))
			err = held.Unlock(ctx)
			if err != nil {
				t.Fatal(err)
			}
			v.Converged()
		}
		round()
		v.Upgrade("b")
		v.Upgrade("c")
		v.MustBeAt(uint64(protocol.KnownLevel))
		round()
	})
}
