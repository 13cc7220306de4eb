package nodeapi_test

import (
	"crypto/rand"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/tree"
)

var lockPath = tree.Path{"lock"}

// addChild adds a child with a random key to the lock, and returns it.
func addChild(t *testing.T, node *cluster.Node, value any, leased bool) tree.Item {
	t.Helper()
	path := lockPath.Child(rand.Text())
	ops := []cluster.Op{cluster.Insert(path, value)}
	if leased {
		ops = append(ops, cluster.Expire(path, time.Minute))
	}
	if _, err := node.Apply(t.Context(), ops...); err != nil {
		t.Fatal(err)
	}
	child, _ := node.Tree().Get(path)
	return child
}

// laggingNode catches up just after it has reported that an item has no lease.
type laggingNode struct{ now, next *tree.Tree }

func (n *laggingNode) Tree() *tree.Tree { return n.now }

func (n *laggingNode) Lease(tree.Path) (time.Duration, bool) {
	n.now = n.next
	return 0, false
}

func TestEntryThatArrivesDuringTheLookupIsAnEntry(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		before := node.Tree()
		holder := addChild(t, node, true, true)
		if !nodeapi.Adapt(&laggingNode{before, node.Tree()}).IsEntry(lockPath, holder) {
			t.Error("the holder is not an entry")
		}
	})
}

func TestCopyIsNoEntryThroughAWrapperWithoutTree(t *testing.T) {
	type Node interface{ Status() cluster.Status }
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		node := c.Node("a")
		wrapper := nodeapi.Adapt(struct{ Node }{node})
		for _, value := range []any{true, "write"} {
			for _, leased := range []bool{true, false} {
				if got := wrapper.IsEntry(lockPath, addChild(t, node, value, leased)); got != leased {
					t.Errorf("value %v, leased %v: IsEntry returned %v", value, leased, got)
				}
			}
		}
		if wrapper.Tree() != nil {
			t.Error("the adapter exposes the tree that the wrapper hides")
		}
	})
}
