package controllers

import (
	"fmt"
	"testing"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/scenarios"
	"example.com/gstate/internal/testkit/tier"
	"example.com/gstate/tree"
)

func TestWatchOfFewEntriesNeedsNoMemoryForOtherData(t *testing.T) {
	tier.Long(t)
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node, order, orders := c.Node("a"), map[string]int{}, map[string]any{}
		for i := range 20 {
			order[fmt.Sprint("f", i)] = i
		}
		for i := range 500 {
			orders[fmt.Sprint(i)] = order
		}
		value := scenarios.Must(tree.ValueOf(orders))
		for i := range 130 {
			scenarios.MustApply(t, node, cluster.Put(tree.Path{"tenants", fmt.Sprint(i), "orders"}, value))
		}
		putApps(t, node, 1, 1)
		tenants := cluster.NewMap[app](node, tree.Path{"tenants"})
		for name, watch := range map[string]func(func(cluster.MapEvent[app], error) bool){
			"group":  nestedApps(node).Watch(t.Context()),
			"filter": tenants.WatchWhere(t.Context(), tree.Field("$key").Equals("t0000")),
		} {
			for event, err := range watch {
				if err != nil || len(event.Changes) != 1 {
					t.Errorf("%s: %d entries, error %v", name, len(event.Changes), err)
				}
				break
			}
		}
	}, func(cfg *cluster.Config) { cfg.MemoryBudget = 256 << 20 })
}
