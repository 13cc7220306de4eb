package recipe_test

import (
	"context"
	"errors"
	"fmt"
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
		var views []*cluster.View[int]
		for i := 0; node.WorkMemory().Watches < node.WorkMemory().Limit*2/3; i++ {
			query := must(tree.ParseQueryText(fmt.Sprintf("queues.mail.tasks[order f%d]", i)))(t)
			views = append(views, cluster.NewView(node, query, func(int, cluster.Event) int { return 0 }))
		}
		for _, err := range node.Watch(t.Context(), must(tree.ParseQueryText("queues.mail.tasks[order value]"))(t)) {
			if !errors.Is(err, cluster.ErrBusy) {
				t.Fatalf("a new watch: %v", err)
			}
		}

		time.AfterFunc(time.Second, func() { _, _ = node.Delete(t.Context(), queuePath.Child("taken").Child("t7")) })
		began := time.Now()
		if task := must(queueOn(t, node, recipe.QueueConfig{}).Take(within(t, time.Minute)))(t); task.Value().Int() != 7 || time.Since(began) > time.Second+50*time.Millisecond {
			t.Errorf("took %v after %v", task.Value(), time.Since(began))
		}

		// A reaction needs the value of its query, so it waits for room.
		time.AfterFunc(time.Minute, func() {
			for _, view := range views {
				view.Close()
			}
		})
		ctx, cancel := context.WithCancel(within(t, time.Hour))
		defer cancel()
		reaction := must(recipe.NewReaction(node, tree.Path{"reaction"}, tree.Subtree(queuePath), recipe.ReactionConfig{}))(t)
		if err := reaction.OnLeader(ctx, func(context.Context, recipe.Change) error { cancel(); return nil }); !errors.Is(err, context.Canceled) {
			t.Errorf("the reaction has ended with %v", err)
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = cluster.MinMemoryBudget })
}
