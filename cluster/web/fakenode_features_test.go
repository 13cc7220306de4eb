package web_test

import (
	"context"
	"errors"
	"io"
	"iter"
	"log/slog"
	"math"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// A fakeNode has no identity, lifetimes, recipes, mirrors or indexes, and keeps no statistics.

func (n *fakeNode) Tree() *tree.Tree {
	t, _, _ := n.next()
	return t
}

func (n *fakeNode) BeginRequest(ctx context.Context) (context.Context, func()) {
	ctx, _, end := n.account.Join(ctx)
	return ctx, end
}

func (*fakeNode) Identity() string                               { return "" }
func (*fakeNode) Memory() cluster.Memory                         { return cluster.Memory{Budget: 4 << 30} }
func (*fakeNode) WorkMemory() cluster.WorkMemory                 { return cluster.WorkMemory{} }
func (*fakeNode) Lease(tree.Path) (time.Duration, bool)          { return 0, false }
func (*fakeNode) Owners(tree.Path) (ephemeral, dependent bool)   { return false, false }
func (*fakeNode) Mirrors(context.Context) []cluster.MirrorReport { return nil }
func (*fakeNode) Declared(tree.Path) (cluster.Declaration, bool) { return cluster.Declaration{}, false }
func (*fakeNode) CheckRecipe(cluster.Recipe) error               { return nil }
func (*fakeNode) RecordRead(context.Context, tree.Path)          {}
func (*fakeNode) RecordRefusal(context.Context, cluster.Refusal) {}
func (*fakeNode) ReadBackup(r io.Reader) (cluster.Backup, error) { return cluster.ReadBackup(r) }

func (*fakeNode) Declarations(cluster.DeclarationFilter) iter.Seq[cluster.Declaration] {
	return func(func(cluster.Declaration) bool) {}
}

func (*fakeNode) Internals() cluster.Internals { return sealLike(cluster.Internals{}, fakeInternals{}) }

// sealLike infers the type of the sealed methods, which package cluster does not export.
func sealLike[Methods any](_ nodehook.Sealed[Methods], methods any) nodehook.Sealed[Methods] {
	return nodehook.Seal(methods.(Methods))
}

type fakeInternals struct{}

func (fakeInternals) RecentDeclarations(cluster.DeclarationFilter) iter.Seq[cluster.Declaration] {
	return func(func(cluster.Declaration) bool) {}
}

func (fakeInternals) Node() *cluster.Node                                 { return nil }
func (fakeInternals) Queues() *queuelayout.Host[cluster.Op]               { return nil }
func (fakeInternals) Shared() *nodehook.Shared                            { return nil }
func (fakeInternals) Queued(logger *slog.Logger) *slog.Logger             { return logger }
func (fakeInternals) Indexes(tree.Query) []tree.Index                     { return nil }
func (fakeInternals) CheckNoLifetimes(tree.Path) error                    { return nil }
func (fakeInternals) Imported(op cluster.Op) cluster.Op                   { return op }
func (fakeInternals) View(*cluster.Tx) *tree.Tree                         { panic("package web has no use for a view") }
func (fakeInternals) RemovePlain(path tree.Path) cluster.Op               { return cluster.Remove(path) }
func (fakeInternals) ProgressAt(*nodehook.Milestones) cluster.WatchOption { return nil }
func (fakeInternals) QuotaWithin(tree.Path) (string, bool)                { return "", false }
func (fakeInternals) OwnMirrors() (int, uint64, time.Duration)            { return 0, 0, 0 }
func (fakeInternals) Leaderless() (elapsed, limit time.Duration)          { return 0, math.MaxInt64 }

func (fakeInternals) Narrow(context.Context, tree.Query) (_ *tree.Tree, release func(), _ error) {
	return nil, func() {}, nil
}

func (fakeInternals) WatchAll(context.Context, []tree.Query, []bool, func(cluster.Event, []cluster.Event) bool, ...cluster.WatchOption) error {
	return errors.ErrUnsupported
}
