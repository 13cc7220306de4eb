package cluster

import (
	"context"
	"log/slog"
	"time"

	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

func init() {
	nodehook.Of = func(node any) nodehook.Methods {
		if wrapper, ok := node.(nodeEmbedder); ok {
			return internalMethods{wrapper}
		}
		return nil
	}
}

// nodeEmbedder is a *Node, or a type that embeds one.
type nodeEmbedder interface{ embeddedNode() *Node }

func (n *Node) embeddedNode() *Node { return n }

// internalMethods implements [nodehook.Methods].
type internalMethods struct{ nodeEmbedder }

func (m internalMethods) Queued(logger *slog.Logger) *slog.Logger {
	return m.embeddedNode().queued(logger)
}

func (m internalMethods) Indexes() []tree.Index {
	_, indexes := m.embeddedNode().watches.Indexed()
	return indexes
}

func (m internalMethods) Narrow(ctx context.Context, query tree.Query) (_ *tree.Tree, release func(), _ error) {
	return m.embeddedNode().watches.Narrow(ctx, query)
}

func (m internalMethods) CheckNoLifetimes(path tree.Path) error {
	return m.embeddedNode().applied.State().CheckNoLifetimes(path)
}

// The methods below are for package nodeapi too. Package nodehook cannot name their types.

func (m internalMethods) WatchAll(ctx context.Context, queries []tree.Query, values []bool, yield func(Event, []Event) bool, options ...WatchOption) error {
	return m.embeddedNode().watchAll(ctx, queries, values, yield, options)
}

func (internalMethods) ProgressAt(milestones *nodehook.Milestones) WatchOption {
	return func(o *watchOptions) { o.milestones = milestones }
}

func (m internalMethods) Leaderless() (elapsed, limit time.Duration) {
	n := m.embeddedNode()
	return n.leaders.Leaderless(), n.leaderlessLimit()
}
