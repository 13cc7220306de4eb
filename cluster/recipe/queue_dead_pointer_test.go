package recipe_test

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestOtherItemsAmongDeadLettersAreLeftAlone(t *testing.T) {
	for _, store := range []tree.Path{{"failed"}, queuePath.Child("failed"), queuePath.Child("dead")} {
		t.Run(store.String(), func(t *testing.T) {
			clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
				ctx, node := within(t, time.Hour), c.Node("a")
				bury := func(path, dead tree.Path) *recipe.Queue {
					q := must(recipe.NewQueue(node, path, recipe.QueueConfig{DeadLetters: dead}))(t)
					must(q.Put(ctx, nil))(t)
					noError(t, must(q.Take(ctx))(t).GiveUp(ctx, nil))
					return q
				}
				q, others := bury(queuePath, store), []string{"urgent", "eu"}
				bury(tree.Path{"urgent"}, store.Child("urgent"))
				bury(tree.Path{"eu"}, store.Child("eu").Child("mail"))
				if !store.Equal(queuePath.Child("dead")) { // there, data counts as a malformed letter
					for _, data := range []any{"note", map[string]any{"value": 1}, map[string]any{"queue": queuePath.String()}} {
						others = append(others, must(node.Apply(ctx, cluster.Create(store, data)))(t).Value(0).Str())
					}
					must(node.Put(ctx, store.Child("totals").Child("deliveries"), 7))(t)
					others = append(others, "totals")
				}
				declared, _ := node.Declared(queuePath)
				if dead := recipe.NewInspector(node, nil).State(declared, 0).Queue.Dead; dead != 1 {
					t.Errorf("an operator sees %d letters", dead)
				}
				// Earlier releases do not name the queue.
				must(node.Put(ctx, store.Child("old"), map[string]any{"value": 1, "deliveries": 10}))(t)
				if counted, listed := must(q.Stats(ctx))(t).Dead, must(q.DeadLetters(ctx))(t); counted != 2 || len(listed) != 2 {
					t.Errorf("counted %d letters, and listed %v", counted, listed)
				}
				for _, key := range others {
					if err := q.Requeue(ctx, key); !errors.Is(err, cluster.ErrNotFound) {
						t.Errorf("Requeue of %s: %v", key, err)
					}
				}
				byKey, all := must(q.PurgeDeadLetters(ctx, others...))(t), must(q.PurgeDeadLetters(ctx))(t)
				if left := children(node, store); byKey != 0 || all != 2 || left != len(others) {
					t.Errorf("purged %d and %d letters, and left %d items", byKey, all, left)
				}
			})
		})
	}
}
