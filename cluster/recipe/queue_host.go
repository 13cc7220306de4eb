package recipe

import (
	"context"
	"fmt"
	"math"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/tree"
)

type queueHost = queuelayout.Host[cluster.Op]

// sharedOn returns the value that the users of a node share under key, which is fresh if there is none yet.
// A wrapper of the node sees a watch of path that ends at once.
func sharedOn[K comparable, V any](node Node, path tree.Path, key K, fresh *V) *V {
	done, cancel := context.WithCancel(context.Background())
	cancel()
	for range node.Watch(done, tree.Subtree(path), cluster.OnlyChanges(), cluster.Share(key, &fresh)) {
		break
	}
	return fresh
}

var errNoHost = fmt.Errorf("%w: the node's Watch must pass its options to a cluster.Node", cluster.ErrLevel)

// hostOf returns what the node provides to its recipes. A Node that is not built on a cluster.Node counts as not upgraded.
func hostOf(node Node, path tree.Path) *queueHost {
	return sharedOn(node, path, queuelayout.HostKey{}, &queueHost{
		Upgraded:          func() bool { return false },
		RequireUpgrade:    func(context.Context) error { return errNoHost },
		RequireUpgradeFor: func(declare cluster.Op) (cluster.Op, error) { return declare, errNoHost },
		HasLeader:         func() bool { return true },
		Stores:            func([]cluster.Op) int64 { return math.MaxInt64 },
		PutsTask:          func([]cluster.Op) bool { return false },
	})
}
