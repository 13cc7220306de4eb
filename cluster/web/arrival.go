package web

import (
	"context"
	"weak"

	"example.com/gstate/tree"
)

// treeOnArrival returns the tree that a local read would get now, or nothing if that read would wait.
func (h *handler) treeOnArrival() weak.Pointer[tree.Tree] {
	now, cancel := context.WithCancel(context.Background())
	cancel()
	t, err := h.node.ReadAt(now, 0)
	if err != nil {
		return weak.Pointer[tree.Tree]{}
	}
	return weak.Make(t)
}

// pinnedTree returns the tree from before the request's authorization if that satisfies a read at path, and otherwise nil.
// It has no data that is newer than the caller's permissions, so writes to other items cause no further call of Config.Authorize.
func (h *handler) pinnedTree(c *call, path tree.Path) *tree.Tree {
	t := c.arrival.Value()
	if t == nil || c.linearizable || c.exact || t.Revision() < c.revision || h.stoppedErr() != nil {
		return nil
	}
	// A changed item must come from the current tree, because Authorize itself may have written it.
	was, existed := t.Get(path)
	is, exists := h.node.Tree().Get(path)
	if existed != exists || exists && was.Newest() != is.Newest() || !c.permit.Pin() {
		return nil
	}
	return t
}
