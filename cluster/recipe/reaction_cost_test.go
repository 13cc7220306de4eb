package recipe_test

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"testing"
	"time"

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestReactionOnAPatternAllocatesOnlyForTheChange(t *testing.T) {
	onMembers(t, 1, func(t *testing.T, c *testCluster) {
		node, orders := c.Node("a"), map[string]int{}
		for i := range tier.Pick(5000, 20000) {
			orders[fmt.Sprint("o", i)] = 0
		}
		must(node.Set(within(t, time.Minute), ordersPath.Child("west"), orders))(t)
		query := must(tree.ParseQuery([]byte(`{"_": "$value", "match": "*.*", "keyed": true}`)))(t).At(ordersPath)
		reaction := must(recipe.NewReaction(node, reactionPath, query, recipe.ReactionConfig{}))(t)
		ctx, cancel := context.WithCancelCause(t.Context())
		run, values := &reacting{cancel, make(chan error, 1)}, make(chan tree.Value, 1)
		go func() {
			run.ended <- reaction.OnLeader(ctx, func(_ context.Context, change recipe.Change) error {
				values <- change.Value
				return nil
			})
		}()
		defer run.end(t)

		// The minimum excludes the node's background work.
		value, least := <-values, uint64(math.MaxUint64)
		for n := 1; n <= 10; n++ {
			var before, after runtime.MemStats
			runtime.ReadMemStats(&before)
			must(node.Set(within(t, time.Minute), ordersPath.Child("west", "o7"), n))(t)
			value = <-values
			runtime.ReadMemStats(&after)
			least = min(least, after.TotalAlloc-before.TotalAlloc)
		}
		if t.Logf("a write and its event allocate %d bytes", least); least > 64<<10 {
			t.Error("want at most 64 KiB")
		}
		if got, _ := value.Get("west.o7"); got.Int() != 10 || value.Len() != len(orders) {
			t.Errorf("the last value has %d orders, and west.o7 is %v", value.Len(), got)
		}
	})
}
