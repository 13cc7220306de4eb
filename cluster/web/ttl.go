package web

import (
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// leaseReporter is the optional method of a Node that reports remaining TTLs.
type leaseReporter interface {
	Lease(path tree.Path) (left time.Duration, ok bool)
}

// ownerReporter is the optional method of a Node that reports ephemeral and keep-while items.
type ownerReporter interface {
	Owners(path tree.Path) (ephemeral, dependent bool)
}

var _, _ = leaseReporter((*cluster.Node)(nil)), ownerReporter((*cluster.Node)(nil))

// ttl returns the seconds that remain of an item's lease, or 0 if it has none. An item that is due
// but not yet deleted has one millisecond, so that it does not look permanent. A read of an exact
// revision has no TTLs, because the history does not record leases.
func (h *handler) ttl(c *call, path tree.Path) float64 {
	node, ok := h.node.(leaseReporter)
	if !ok || c.exact {
		return 0
	}
	left, ok := node.Lease(path)
	if !ok {
		return 0
	}
	return float64(max(left.Milliseconds(), 1)) / 1000
}

// addLifetimes fills in the lifetime of the entry for path, and those of its descendants.
func (h *handler) addLifetimes(c *call, path tree.Path, e *api.Entry) {
	e.TTL = h.ttl(c, path)
	if node, ok := h.node.(ownerReporter); ok && !c.exact {
		e.Ephemeral, e.Dependent = node.Owners(path)
	}
	for i := range e.Children {
		h.addLifetimes(c, path.Child(e.Children[i].Key), &e.Children[i])
	}
}
