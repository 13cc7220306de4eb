package cluster

import (
	"context"
	"iter"
	"log/slog"
	"math/bits"
	"time"

	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Internals is the opaque result of [Node.Internals]. Its zero value is not usable.
type Internals = nodehook.Sealed[internalMethods]

// Internals returns the handle by which packages recipe and web reach the node behind a wrapper, for what the public API lacks.
// A program has no use for it, except that a wrapper which does not embed its node must forward the method. It does not block.
func (n *Node) Internals() Internals { return nodehook.Seal[internalMethods](internals{n}) }

// internalMethods is the content of [Internals]. It is an interface so that the tests of package web can fake a node.
type internalMethods interface {
	// Node returns the node itself. Reads of values and writes must go through the wrapper instead, which may restrict them.
	Node() *Node
	// Queues returns what the node provides to its queues.
	Queues() *queuelayout.Host[Op]
	// RecentDeclarations yields the declared paths, and the empty queues that were in use recently.
	RecentDeclarations(DeclarationFilter) iter.Seq[Declaration]
	// Shared returns the values that the node's recipes share.
	Shared() *nodehook.Shared
	// Queued returns a result of the node's Logger method in a form that does not wait for a blocked log.
	Queued(*slog.Logger) *slog.Logger
	// Indexes returns the node's indexes that may serve a query, for its current tree.
	Indexes(tree.Query) []tree.Index
	// Narrow is the method of that name of the node's watch registry.
	Narrow(context.Context, tree.Query) (_ *tree.Tree, release func(), _ error)
	// CheckNoLifetimes is the method of that name of the node's current state.
	CheckNoLifetimes(tree.Path) error
	// QuotaWithin returns the path or pattern of a quota that limits only items at or below the given path, if there is one.
	// Unlike [Node.QuotaPatterns], it visits no matches.
	QuotaWithin(tree.Path) (pattern string, found bool)
	// RemovePlain is like [Remove], but fails with [ErrConflict] if CheckNoLifetimes would fail when the write is
	// applied. Below protocol.ProtectLevel it is Remove.
	RemovePlain(tree.Path) Op
	// Imported returns op as a part of an import: a put or a replace deletes the queues and ID generators that it omits.
	Imported(op Op) Op
	// View returns the tree as a transaction sees it, and adds nothing to its read set.
	View(*Tx) *tree.Tree
	// WatchAll watches several queries at one revision, until yield returns false or the watch fails. head has
	// no result. Unless the option Progress has caused it, events has one for each query, in which Progress marks an unchanged
	// result. That slice is valid only during the call. values reports which queries need Event.Value.
	// The options that apply are Progress, ProgressAt, RequireLeader and GuardLinks.
	WatchAll(ctx context.Context, queries []tree.Query, values []bool, yield func(head Event, events []Event) bool, options ...WatchOption) error
	// ProgressAt returns an option that requests a progress event as soon as the node has applied a milestone.
	ProgressAt(*nodehook.Milestones) WatchOption
	// OwnMirrors returns the number of mirrors that follow the node, and their largest lag in entries and in time.
	// Unlike [Node.Mirrors], it does not wait for other members.
	OwnMirrors() (count int, behind uint64, delay time.Duration)
	// Leaderless returns how long the node has had no leader, and how long RequireLeader allows.
	Leaderless() (elapsed, limit time.Duration)
}

// internals implements internalMethods.
type internals struct{ node *Node }

func (m internals) Node() *Node                             { return m.node }
func (m internals) Queues() *queuelayout.Host[Op]           { return &m.node.queues }
func (m internals) Shared() *nodehook.Shared                { return m.node.shared }
func (m internals) Queued(logger *slog.Logger) *slog.Logger { return m.node.queued(logger) }

func (m internals) Indexes(query tree.Query) []tree.Index {
	return m.node.watches.IndexesFor(query)
}

func (m internals) Narrow(ctx context.Context, query tree.Query) (_ *tree.Tree, release func(), _ error) {
	return m.node.watches.Narrow(ctx, query)
}

func (m internals) CheckNoLifetimes(path tree.Path) error {
	return m.node.applied.State().CheckNoLifetimes(path)
}

func (m internals) QuotaWithin(path tree.Path) (pattern string, found bool) {
	for _, quota := range m.node.applied.State().Quotas() {
		if quota.Path.HasPrefix(path) && (quota.Wildcards == 0 || bits.TrailingZeros64(quota.Wildcards) >= len(path)) {
			return quota.Pattern(), true
		}
	}
	return "", false
}

func (internals) RemovePlain(path tree.Path) Op {
	op := Remove(path)
	op.operation.Spares = protocol.SpareLifetimes
	return op
}

func (internals) Imported(op Op) Op {
	if op.operation.Kind == protocol.OpPut || op.operation.Kind == protocol.OpReplace {
		op.operation.Keeps = protocol.KeepNothing
	}
	return op
}

func (internals) View(tx *Tx) *tree.Tree { return tx.draft.Tree() }

func (m internals) WatchAll(ctx context.Context, queries []tree.Query, values []bool, yield func(Event, []Event) bool, options ...WatchOption) error {
	return m.node.watchAll(ctx, queries, values, yield, options)
}

func (internals) ProgressAt(milestones *nodehook.Milestones) WatchOption {
	return func(o *watchOptions) { o.milestones = milestones }
}

func (m internals) OwnMirrors() (count int, behind uint64, delay time.Duration) {
	part := m.node.part.stats()
	behind, delay = part.mirrorLag()
	return len(part.mirrors), behind, delay
}

func (m internals) Leaderless() (elapsed, limit time.Duration) {
	return m.node.leaders.Leaderless(), m.node.leaderlessLimit()
}

func (m internals) RecentDeclarations(filter DeclarationFilter) iter.Seq[Declaration] {
	return m.node.recentDeclarations(filter)
}
