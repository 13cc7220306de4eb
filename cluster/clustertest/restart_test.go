package clustertest_test

import (
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
)

func TestRestartWithoutQuorumKeepsTheTree(t *testing.T) {
	clustertest.Run(t, 3, func(t *testing.T, c *clustertest.Cluster) {
		set(t, c.Node("a"), 1)
		c.Advance(2 * time.Second)
		for _, id := range c.IDs() {
			c.Kill(id)
		}
		node := c.Restart("a")
		_, err := node.ReadLocal()
		if value(node) != int64(1) || !errors.Is(err, cluster.ErrNotReady) {
			t.Errorf("Tree has %v, and ReadLocal returns %v; want 1 and ErrNotReady", value(node), err)
		}
	})
}
