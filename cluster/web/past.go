package web

import (
	"context"
	"iter"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// historyKeeper holds the optional methods of a Node that serve the past.
type historyKeeper interface {
	TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error)
	History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error]
	CompactHistory(ctx context.Context, revision uint64) error
}

// undoer holds the optional methods of a Node that came later than those of historyKeeper.
type undoer interface {
	RevisionAt(ctx context.Context, at time.Time) (uint64, error)
	PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*cluster.RevertPlan, error)
	HistoryLimit() int64
}

var errNoHistory = invalid("this node does not serve its history")

// resolveTime replaces the request's time, if it has one, with the revision of that time.
func (h *handler) resolveTime(ctx context.Context, c *call) (err error) {
	if c.at == nil {
		return nil
	}
	node, ok := h.node.(undoer)
	if !ok {
		return errNoHistory
	}
	c.revision, err = node.RevisionAt(ctx, *c.at)
	return err
}

// keeper returns the node's history methods, or an error if the node has none.
func (h *handler) keeper() (historyKeeper, error) {
	node, ok := h.node.(historyKeeper)
	if !ok {
		return nil, errNoHistory
	}
	return node, nil
}

// readFor returns the tree that the request asks for, after checking that the caller may read
// the query's path. A past tree is complete only where the query reads it.
func (h *handler) readFor(ctx context.Context, c *call, query tree.Query) (*tree.Tree, error) {
	if err := c.require(Read, query.Path()); err != nil {
		return nil, err
	}
	if err := h.resolveTime(ctx, c); err != nil {
		return nil, err
	}
	t, err := h.read(ctx, c.options)
	if err != nil || !c.exact || t.Revision() == c.revision {
		return t, err
	}
	node, err := h.keeper()
	if err != nil {
		return nil, err
	}
	return node.TreeAt(ctx, c.revision, query)
}
