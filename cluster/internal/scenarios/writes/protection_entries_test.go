package writes

import (
	"context"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestEntriesOfRecipesCannotBecomePermanentButDataBesideThemCan(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node(c.Leader())
		ctx, stop := context.WithCancel(t.Context())
		var running sync.WaitGroup
		defer running.Wait()
		defer stop()
		parts := scenarios.Must(recipe.NewPartitions(node, tree.Path{"parts"}, recipe.PartitionsConfig{Count: 1}))
		running.Go(func() { _ = parts.Run(ctx, "running", func(context.Context, recipe.Partition) error { return nil }) })
		barrier := scenarios.Must(recipe.NewBarrier(node, tree.Path{"barrier"}, 2, 0))
		running.Go(func() { _ = barrier.Wait(ctx) })
		scenarios.Must(scenarios.Must(recipe.NewSemaphore(node, tree.Path{"semaphore"}, 1, 0)).Acquire(ctx))
		scenarios.Must(scenarios.Must(recipe.NewMutex(node, tree.Path{"parts", "locks", "line"}, 0)).Lock(ctx))
		queue := scenarios.Must(recipe.NewQueue(node, tree.Path{"queue"}, recipe.QueueConfig{}))
		scenarios.Must(queue.Put(ctx, 1))
		scenarios.Must(queue.Take(ctx))
		c.Advance(time.Second)

		for _, at := range []tree.Path{
			{"parts", "instances"}, {"parts", "owners"}, {"barrier", "waiting"}, {"semaphore", "line"}, {"parts", "locks", "line"}, {"queue", "taken"},
		} {
			entries, _ := node.Tree().Get(at)
			if entries.Len() != 1 {
				t.Fatalf("%v has %d entries", at, entries.Len())
			}
			for key, entry := range entries.Children() {
				_, err := node.Apply(ctx, cluster.Persist(at.Child(key)))
				mustBeWrongKind(t, "a persist in "+at.String(), err)
				_, err = node.Apply(ctx, cluster.Put(at.Child(key), entry.Value()), cluster.Persist(cluster.Written))
				mustBeWrongKind(t, "a persist of the written item in "+at.String(), err)
				_, err = node.Transact(ctx, func(tx *cluster.Tx) error { return tx.Do(cluster.Persist(at.Child(key))) })
				mustBeWrongKind(t, "a transaction in "+at.String(), err)

				trigger := tree.Path{"trigger"}
				scenarios.Must(node.Apply(ctx, cluster.Put(trigger, 1), cluster.OnLeave(trigger, cluster.Persist(at.Child(key)))))
				scenarios.Must(node.Apply(ctx, cluster.Delete(trigger)))
				_, leased := node.Lease(at.Child(key))
				_, owned := node.Owners(at.Child(key))
				if !leased && !owned {
					t.Errorf("the entry in %v is permanent", at)
				}
			}
		}
		for _, data := range []tree.Path{
			{"parts", "note"}, {"parts", "drafts", "a"}, {"parts", "waiting", "a"}, {"semaphore", "owners", "a"},
			{"queue", "running"}, {"queue", "dead", "a"}, {"plain", "owners", "a"}, {"plain", "running"},
		} {
			scenarios.Must(node.Apply(ctx, cluster.Put(data, 1), cluster.Expire(data, time.Hour)))
			_, err := node.Apply(ctx, cluster.Persist(data))
			if err != nil {
				t.Error(err)
			}
		}
	})
}
