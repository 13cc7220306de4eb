package recipe

import (
	"context"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/nodeapi"
	"example.com/gstate/tree"
)

// fullNode is a Node with all optional methods.
type fullNode struct {
	Node
	*nodeapi.Adapter
}

func complete(node Node) *fullNode { return &fullNode{node, nodeapi.Adapt(node)} }

// hasQueueAt reports whether path is declared as a queue in the node's local state. The result decides what a queue
// stores, so it must not depend on an optional method.
func (n *fullNode) hasQueueAt(path tree.Path) (declared bool) {
	if n.Has.Declared {
		d, _ := n.Declared(path)
		return d.Kind == KindQueue && len(d.Path) == len(path)
	}
	// A transaction shows the declaration to Accepts. The cancellation ends it before it contacts the cluster.
	probe := declaration(path, KindQueue, cluster.ClassProgress, func(e cluster.Existing) bool {
		declared = e.Declared
		return true
	})
	ctx, cancel := context.WithTimeout(context.Background(), MinTTL)
	defer cancel()
	_, _ = n.Transact(ctx, func(tx *cluster.Tx) error {
		_ = tx.Do(cluster.Declare(probe)) // fails if the path has another use
		cancel()
		return context.Canceled
	})
	return declared
}
