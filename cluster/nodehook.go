package cluster

import (
	"context"
	"log/slog"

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

func (m internalMethods) Narrow(ctx context.Context, query tree.Query) (_ *tree.Tree, release func(), _ error) {
	return m.embeddedNode().watches.Narrow(ctx, query)
}

func (m internalMethods) CheckNoLifetimes(path tree.Path) error {
	return m.embeddedNode().applied.State().CheckNoLifetimes(path)
}
