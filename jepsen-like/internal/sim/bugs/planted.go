package bugs

import (
	"context"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web"
	"example.com/gstate/jepsen-like/internal/sim/world"
	"example.com/gstate/tree"
)

// Planted is a bug that the flag -plant can inject.
type Planted struct {
	// Inside injects it for clients of the Go API, and Service for HTTP clients.
	Inside  world.Bug
	Service func(*cluster.Node) web.Backend
}

// ByName holds the bugs that the flag -plant accepts. The empty name injects none.
var ByName = map[string]Planted{
	"":                  {world.NoBug, func(n *cluster.Node) web.Backend { return n }},
	"stale-reads":       {ReadStale, func(n *cluster.Node) web.Backend { return staleNode{n} }},
	"ignored-conflicts": {ForgetConditions, func(n *cluster.Node) web.Backend { return unconditionalNode{n} }},
	// Only liveness runs use these calls.
	"unbounded-reads": {func(n world.Node) world.Node { return unboundedReader{n} }, func(n *cluster.Node) web.Backend { return n }},
	"always-ready":    {func(n world.Node) world.Node { return alwaysReady{n} }, func(n *cluster.Node) web.Backend { return n }},
	// Clients of the Go API have no skewed clock.
	"remembered-reads": {world.NoBug, func(n *cluster.Node) web.Backend { return &rememberingNode{Node: n} }},
}

// unboundedReader ignores the bound of ReadWithin.
type unboundedReader struct{ world.Node }

func (n unboundedReader) ReadWithin(context.Context, time.Duration) (*tree.Tree, error) {
	return n.Tree(), nil
}

// alwaysReady reports that it is ready.
type alwaysReady struct{ world.Node }

func (n alwaysReady) Status() cluster.Status {
	status := n.Node.Status()
	status.Ready = true
	return status
}

// staleNode is like staleReader, for the HTTP handler.
type staleNode struct{ *cluster.Node }

func (n staleNode) Read(context.Context) (*tree.Tree, error) { return n.Tree(), nil }

// unconditionalNode drops the conditions of writes.
type unconditionalNode struct{ *cluster.Node }

func (n unconditionalNode) Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error) {
	transaction.If = nil
	return n.Node.Decide(ctx, transaction)
}

// rememberingNode caches the last tree that it read until its wall clock has advanced.
type rememberingNode struct {
	*cluster.Node
	mu   sync.Mutex
	at   time.Time
	tree *tree.Tree
}

func (n *rememberingNode) Read(ctx context.Context) (*tree.Tree, error) {
	now := time.Now().Round(0)
	if t := n.remembered(now); t != nil {
		return t, nil
	}
	t, err := n.Node.Read(ctx)
	if err == nil {
		n.remember(now, t)
	}
	return t, err
}

func (n *rememberingNode) remembered(now time.Time) *tree.Tree {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now.After(n.at) {
		return nil
	}
	return n.tree
}

func (n *rememberingNode) remember(at time.Time, t *tree.Tree) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if at.After(n.at) {
		n.at, n.tree = at, t
	}
}
