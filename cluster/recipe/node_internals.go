package recipe

import (
	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

type queueHost = queuelayout.Host[cluster.Op]

// hostOf returns what the node provides to its queues.
func hostOf(node Node) *queueHost { return nodehook.Open(node.Internals()).Queues() }

// sharedOn returns the value that the users of a node share under key, which is fresh if there is none yet.
func sharedOn[K comparable, V any](node Node, key K, fresh *V) *V {
	return nodehook.Share(nodehook.Open(node.Internals()).Shared(), key, fresh)
}

// unwrapped returns the node behind any wrapper, for its leases, owners, declarations and members. They decide what a
// recipe stores and waits for, so they must not depend on a wrapper. Reads of values and writes go through the wrapper.
func unwrapped(node Node) *cluster.Node { return nodehook.Open(node.Internals()).Node() }

// isEntry reports whether child, a present or former child of lock, is a holder or a waiter.
func isEntry(node Node, lock tree.Path, child tree.Item) bool {
	return owned.IsEntry(unwrapped(node), lock, child)
}

// hasQueueAt reports whether path is declared as a queue.
func hasQueueAt(node Node, path tree.Path) bool {
	d, _ := unwrapped(node).Declared(path)
	return d.Kind == KindQueue && len(d.Path) == len(path)
}
