package nodeapi

import (
	"context"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"math"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// fallbackCapacity is for a node without an account. It keeps the write path busy with the largest bodies.
const fallbackCapacity = 256 << 20

// fallback replaces the methods that a node lacks. Those that can fail return [cluster.ErrInvalid], unless they need no node.
type fallback struct {
	once    sync.Once
	account *account.Account
}

func unsupported(what string) error {
	return fmt.Errorf("%w: this node does not %s", cluster.ErrInvalid, what)
}

var errNoHistory = unsupported("serve its history")

func (f *fallback) BeginRequest(ctx context.Context) (context.Context, func()) {
	f.once.Do(func() { f.account = account.New(fallbackCapacity, nil) })
	ctx, _, end := f.account.Join(ctx)
	return ctx, end
}

func (*fallback) Logger() *slog.Logger                           { return slog.Default() }
func (*fallback) Identity() string                               { return "" }
func (*fallback) Status() cluster.Status                         { return cluster.Status{} }
func (*fallback) Quotas() []cluster.QuotaUse                     { return nil }
func (*fallback) Memory() cluster.Memory                         { return cluster.Memory{} }
func (*fallback) WorkMemory() cluster.WorkMemory                 { return cluster.WorkMemory{} }
func (*fallback) Tree() *tree.Tree                               { return nil }
func (*fallback) Lease(tree.Path) (time.Duration, bool)          { return 0, false }
func (*fallback) Owners(tree.Path) (ephemeral, dependent bool)   { return false, false }
func (*fallback) Mirrors(context.Context) []cluster.MirrorReport { return nil }
func (*fallback) Declared(tree.Path) (cluster.Declaration, bool) { return cluster.Declaration{}, false }
func (*fallback) CheckRecipe(cluster.Recipe) error               { return nil }
func (*fallback) RecordRead(context.Context, tree.Path)          {}
func (*fallback) RecordRefusal(context.Context, cluster.Refusal) {}
func (*fallback) ReadBackup(r io.Reader) (cluster.Backup, error) { return cluster.ReadBackup(r) }
func (*fallback) CompactHistory(context.Context, uint64) error   { return errNoHistory }
func (*fallback) HistoryLimit() int64                            { return 0 }

func (*fallback) Declarations(cluster.DeclarationFilter) iter.Seq[cluster.Declaration] {
	return func(func(cluster.Declaration) bool) {}
}

func (*fallback) Origin(context.Context, uint64) (time.Time, string, error) {
	return time.Time{}, "", errNoHistory
}

func (*fallback) TreeAt(context.Context, uint64, ...tree.Query) (*tree.Tree, error) {
	return nil, errNoHistory
}

func (*fallback) History(context.Context, tree.Path, uint64) iter.Seq2[cluster.ItemChange, error] {
	return func(yield func(cluster.ItemChange, error) bool) { yield(cluster.ItemChange{}, errNoHistory) }
}

func (*fallback) RevisionAt(context.Context, time.Time) (uint64, error) { return 0, errNoHistory }

func (*fallback) PlanRevert(context.Context, tree.Path, uint64) (*cluster.RevertPlan, error) {
	return nil, errNoHistory
}

func (*fallback) Audit(uint64) (iter.Seq[cluster.AuditRecord], error) {
	return nil, unsupported("serve its audit trail")
}

func (*fallback) Queued(logger *slog.Logger) *slog.Logger { return logger }

func (*fallback) Indexes() []tree.Index { return nil }

func (*fallback) Narrow(context.Context, tree.Query) (_ *tree.Tree, release func(), _ error) {
	return nil, func() {}, nil
}

func (*fallback) CheckNoLifetimes(tree.Path) error { return unsupported("move or copy items") }

func (*fallback) Load(context.Context) (cluster.Load, error) {
	return cluster.Load{}, unsupported("report its load")
}

func (*fallback) WatchAll(context.Context, []tree.Query, []bool, func(cluster.Event, []cluster.Event) bool, ...cluster.WatchOption) error {
	return unsupported("watch several views")
}

// ProgressAt must not be called unless Has.Feeds is set.
func (*fallback) ProgressAt(*nodehook.Milestones) cluster.WatchOption { return nil }

func (*fallback) Leaderless() (elapsed, limit time.Duration) { return 0, math.MaxInt64 }
