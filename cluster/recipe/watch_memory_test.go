package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestConsumersWorkWhenWatchesHaveFilledTheirShare(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, tasks, taken := c.Node("a"), map[string]any{}, map[string]any{}
		for i := range 1000 {
			tasks[fmt.Sprint("t", i)], taken[fmt.Sprint("t", i)] = map[string]any{"value": i, "deliveries": 1}, true
		}
		must(node.Set(t.Context(), queuePath, map[string]any{"tasks": tasks, "taken": taken}))(t)
		var stops []func()
		var refusal error
		for refusal == nil {
			query := must(tree.ParseQueryText(fmt.Sprintf("queues.mail.tasks[order f%d]", len(stops))))(t)
			next, stop := iter.Pull2(node.Watch(t.Context(), query, cluster.OnlyChanges()))
			stops = append(stops, stop)
			_, refusal, _ = next()
		}
		if !errors.Is(refusal, cluster.ErrBusy) {
			t.Errorf("a new watch: %v", refusal)
		}

		time.AfterFunc(time.Second, func() { _, _ = node.Delete(t.Context(), queuePath.Child("taken").Child("t7")) })
		began := time.Now()
		if task := must(queueOn(t, node, recipe.QueueConfig{}).Take(within(t, time.Minute)))(t); task.Value().Int() != 7 || time.Since(began) > time.Second+50*time.Millisecond {
			t.Errorf("took %v after %v", task.Value(), time.Since(began))
		}

		// A reaction needs the value of its query, so it waits for room.
		time.AfterFunc(time.Minute, func() {
			for _, stop := range stops {
				stop()
			}
		})
		ctx, cancel := context.WithCancel(within(t, time.Hour))
		defer cancel()
		reaction := must(recipe.NewReaction(node, tree.Path{"reaction"}, tree.Subtree(queuePath), recipe.ReactionConfig{}))(t)
		if err := reaction.OnLeader(ctx, func(context.Context, recipe.Change) error { cancel(); return nil }); !errors.Is(err, context.Canceled) || time.Since(began) < time.Minute {
			t.Errorf("the reaction has ended with %v after %v", err, time.Since(began))
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}
