package main

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

func TestServesInDevMode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, err := cluster.Open(t.Context(), cluster.Config{Dev: true})
		if err != nil {
			t.Fatal(err)
		}
		defer node.Close()
		checkJobsAppearAndExpire(t, node)
	})
}

func TestServesOnThreeNodes(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		checkJobsAppearAndExpire(t, c.Node("a"), c.Node("b"), c.Node("c"))
	})
}

func TestOutlastsAnOutage(t *testing.T) {
	clustertest.Run(t, 2, func(t *testing.T, c *clustertest.Cluster) {
		time.AfterFunc(time.Second, func() { c.Partition("a") })
		time.AfterFunc(21*time.Second, c.Heal)
		checkJobsAppearAndExpire(t, c.Node("a"), c.Node("b"))
	})
}

// checkJobsAppearAndExpire runs the service on all nodes, each of which must see every node's job.
func checkJobsAppearAndExpire(t *testing.T, nodes ...*cluster.Node) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	var instances sync.WaitGroup
	for _, node := range nodes {
		instances.Go(func() {
			var logged strings.Builder
			err := serve(ctx, node, func(format string, args ...any) { fmt.Fprintf(&logged, format+"\n", args...) })
			text := logged.String()
			if ctx.Err() == nil || strings.Count(text, "Weight:1.5 Tags:[daily]") != len(nodes) || strings.Count(text, "is gone") != len(nodes) {
				t.Errorf("%s returned %v after logging:\n%s", node.Status().ID, err, text)
			}
		})
	}
	instances.Wait()
}
