package recipe_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestCounterAndSupervisorReadNullAsEmpty(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		ctx, cancel := context.WithCancel(within(t, time.Minute))
		defer cancel()
		null := func(key string) tree.Path {
			must(node.Put(ctx, tree.Path{key}, nil))(t)
			return tree.Path{key}
		}
		if n, err := must(recipe.NewCounter(node, null("counter")))(t).Get(ctx); n != 0 || err != nil {
			t.Errorf("the counter is %d, %v", n, err)
		}

		entries := cluster.NewMap[int](node, null("entries"))
		cfg := recipe.SupervisorConfig{Failed: func(_ string, err error) { t.Errorf("the supervisor reports %v", err) }}
		time.AfterFunc(time.Second, func() { _, _ = entries.Put(ctx, "a", 1) })
		err := must(recipe.NewSupervisor(node, tree.Path{"supervisor"}, entries, cfg))(t).Run(ctx, "a", func(work context.Context, _ recipe.Assigned[int]) error {
			cancel()
			<-work.Done()
			return nil
		})
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the supervisor has ended with %v", err)
		}
	})
}
