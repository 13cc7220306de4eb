package recipe_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

func TestDeployBetweenAMapAndAGroupGivesNoEntryTwoCalls(t *testing.T) {
	for _, kinds := range [][2]string{{"map", "group"}, {"group", "map"}, {"map", "map"}, {"group", "group"}} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			node := c.Node("a")
			putApps(t, node, 10)
			collections := map[string]cluster.Collection[app]{
				"map": cluster.NewMap[app](node, tree.Path{"tenants", "t0", "apps"}), "group": appsOn(t, node),
			}
			var busy, seen sync.Map
			var conflicts atomic.Int64
			start := func(name, kind string) (stop func() error) {
				cfg := recipe.ReconcilerConfig{Resync: time.Second, Partitions: recipe.PartitionsConfig{Failed: func(_ int, err error) {
					if errors.Is(err, cluster.ErrConflict) {
						conflicts.Add(1)
					}
				}}}
				reconciler := must(recipe.NewReconciler(node, controllerPath, collections[kind], cfg))(t)
				return background(t, func(ctx context.Context) error {
					return reconciler.Run(ctx, name, func(_ context.Context, a *recipe.Reconciliation[app]) error {
						other, overlaps := busy.LoadOrStore(a.Path().String(), name)
						if overlaps {
							t.Errorf("%v: %s and %s reconcile %v at once", kinds, name, other, a.Path())
						}
						seen.Store(fmt.Sprint(name, a.Path()), true)
						time.Sleep(time.Second)
						busy.Delete(a.Path().String())
						return nil
					})
				})
			}
			stop := start("old", kinds[0])
			c.Advance(time.Second)
			defer start("new", kinds[1])()
			c.Advance(30 * time.Second)
			joined := children(node, controllerPath.Child("instances")) == 2
			if same := kinds[0] == kinds[1]; joined != same || (conflicts.Load() == 0) != same {
				t.Errorf("%v: joined is %v, with %d reported conflicts", kinds, joined, conflicts.Load())
			}
			_ = stop()
			c.Advance(15 * time.Second)
			for i := range 10 {
				_, ok := seen.Load("new" + appKey(i))
				if !ok {
					t.Errorf("%v: the new instance has not reconciled %s", kinds, appKey(i))
				}
			}
		})
	}
}
