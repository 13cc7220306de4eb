package recipe_test

import (
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/recipe"
)

// These tests write items as earlier releases have stored them.

func TestStoredEntryOfAWorkerIsIgnored(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, list := c.Node("a"), queuePath.Child(queuelayout.Workers)
		entry := list.Child("ABCDEFGHIJKLMNOPQRSTUVWXYZ")
		must(node.Apply(t.Context(), cluster.Put(entry, "1|old"), cluster.Ephemeral(entry, recipe.DefaultTTL)))(t)
		startIdle(t, c, "a")
		if expectWorkers(t, node, "a"); children(node, list) != 1 {
			t.Errorf("%d entries are stored, want only the old one", children(node, list))
		}
	})
}

func TestStoredTaskThatFreesItsUniqueKeyOnLeavingKeepsItWhenItMoves(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		ctx, node, unique := t.Context(), c.Node("a"), recipe.PutOptions{Unique: "u"}
		marker := queuePath.Child(queuelayout.Unique).Child("u")
		q := must(recipe.NewQueue(node, queuePath, recipe.QueueConfig{}))(t)
		key := must(q.PutWith(ctx, 1, unique))(t)
		must(node.Apply(ctx, cluster.OnLeave(queuePath.Child(queuelayout.Tasks).Child(key), cluster.Delete(marker))))(t)
		err := must(q.Take(ctx))(t).Postpone(ctx, time.Minute)
		if _, marked := node.Tree().Get(marker); err != nil || !marked {
			t.Errorf("the key is marked: %t, error %v", marked, err)
		}
	})
}
