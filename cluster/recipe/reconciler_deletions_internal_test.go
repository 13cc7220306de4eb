package recipe

import (
	"context"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/tree"
)

// The signal of a takeover can arrive after a batch has taken that takeover.
func TestALateSignalOfATakeoverReportsNoGap(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		written, err := node.Apply(t.Context(), cluster.Put(tree.Path{"apps", "a"}, 1))
		if err == nil {
			err = node.CompactHistory(t.Context(), written.Revision)
		}
		if err != nil {
			t.Fatal(err)
		}
		apps := cluster.NewMap[int](node, tree.Path{"apps"})
		r, err := NewReconciler(node, tree.Path{"controller"}, apps, ReconcilerConfig{Failed: func(_ string, err error) { t.Error(err) }})
		if err != nil {
			t.Fatal(err)
		}
		run := newReconcilerRun(node, r.entries, r.cfg, nil)
		run.tookOver <- struct{}{}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		run.replayDeletions(ctx, r.partitions)
		if len(run.tookOver) > 0 {
			t.Error("the signal was not received")
		}
	})
}
