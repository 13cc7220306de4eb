package recipe_test

import (
	"io"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestIDsDoNotRepeatAfterARestoreThatLacksTheGenerator(t *testing.T) {
	at := tree.Path{"ids", "orders"}
	for _, null := range []bool{false, true} {
		var backup cluster.Backup
		var highest int64
		// The second and the third cluster begin with a backup that the first took before it used the generator.
		for generation := range 3 {
			clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
				node := c.Node("a")
				c.Advance(time.Duration(generation) * 10 * time.Second)
				if generation > 0 {
					must(node.Restore(t.Context(), backup, nil))(t)
				} else {
					must(node.Put(t.Context(), tree.Path{"name"}, "shop"))(t)
					if null {
						must(node.Put(t.Context(), at, nil))(t)
					}
					backup = must(node.Backup(t.Context(), io.Discard))(t)
				}
				ids := make([]int64, 12)
				var callers sync.WaitGroup
				for i := range ids {
					generator := must(recipe.NewIDs(c.Node(names[i%3]), at, 10))(t)
					callers.Go(func() { ids[i], _ = generator.Next(t.Context()) })
				}
				callers.Wait()
				earlier, issued := highest, make(map[int64]bool)
				for _, id := range ids {
					if id <= earlier || id >= 1<<53 || issued[id] {
						t.Fatalf("cluster %d issues %v after %d", generation, ids, earlier)
					}
					highest, issued[id] = max(highest, id), true
				}
				if generation == 0 && !issued[1] {
					t.Errorf("a cluster that was never restored issues %v, want them to start at 1", ids)
				}
				// A stored number chooses the start.
				must(node.Insert(t.Context(), tree.Path{"ids", "invoices"}, 0))(t)
				first := must(must(recipe.NewIDs(node, tree.Path{"ids", "invoices"}, 10))(t).Next(t.Context()))(t)
				if first != 1 {
					t.Errorf("the generator that was set to 0 issues %d", first)
				}
			})
		}
	}
}
