package web

import (
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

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
