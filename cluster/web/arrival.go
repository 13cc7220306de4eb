package web

import (
	"context"
	"weak"

	"example.com/gstate/tree"
)

// withoutWaiting is a context that is already done.
var withoutWaiting = func() context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	cancel()
	return ctx
}()

// treeOnArrival returns the tree that a local read would get now, or nothing if that read would wait.
func (h *handler) treeOnArrival() weak.Pointer[tree.Tree] {
	t, err := h.node.ReadAt(withoutWaiting, 0)
	if err != nil {
		return weak.Pointer[tree.Tree]{}
	}
	return weak.Make(t)
}

// pinnedTree returns the tree from before the request's authorization if that satisfies query, and otherwise nil.
// It has no data that is newer than the caller's permissions, so writes to other items cause no further call of Config.Authorize.
func (h *handler) pinnedTree(c *call, query tree.Query) *tree.Tree {
	t := c.arrival.Value()
	if t == nil || c.linearizable || c.exact || t.Revision() < c.revision || h.stoppedErr() != nil {
		return nil
	}
	// A changed item must come from the current tree, because Authorize itself may have written it.
	if !readsTheSame(query, t, h.node.Tree()) || !c.permit.Pin() {
		return nil
	}
	return t
}

// readsTheSame reports whether no item that query reads has changed between the two trees. Only an
// evaluation finds the targets of links, so it assumes that they have changed.
func readsTheSame(query tree.Query, before, after *tree.Tree) bool {
	if before == after {
		return true
	}
	if tree.Internals.CoversLinks(query, before) {
		return false
	}
	for _, path := range tree.Internals.QueryReads(query, tree.New(), 0) {
		was, existed := before.Get(path)
		is, exists := after.Get(path)
		if existed != exists || exists && was.Newest() != is.Newest() {
			return false
		}
	}
	return true
}
