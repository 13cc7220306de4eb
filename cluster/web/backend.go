package web

import (
	"context"
	"io"
	"iter"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/tree"
)

// Backend is the subset of [cluster.Node] that [Handler] and [Feed] use. Each method must
// behave like the [cluster.Node] method of the same name and be safe for concurrent
// use. A wrapper should embed *cluster.Node.
//
// Restrict callers with [Config.Authorize], not with a wrapper. A wrapper that overrides Read, ReadAt, Watch or Decide
// does not affect the routes that use other methods, such as those for the past, backups, queues and recipes.
type Backend interface {
	// MonitorNode has Read, Watch, Tree, History, Outcome, Status and the other methods that queues and recipes need.
	recipe.MonitorNode

	// Reads and writes.

	Decide(ctx context.Context, transaction cluster.Transaction) (cluster.Result, error)
	ReadAt(ctx context.Context, revision uint64) (*tree.Tree, error)
	Owners(path tree.Path) (ephemeral, dependent bool)
	Declarations(filter cluster.DeclarationFilter) iter.Seq[cluster.Declaration]
	CheckRecipe(r cluster.Recipe) error

	// The past.

	TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error)
	RevisionAt(ctx context.Context, at time.Time) (uint64, error)
	PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*cluster.RevertPlan, error)
	CompactHistory(ctx context.Context, revision uint64) error
	HistoryLimit() int64
	Audit(before uint64) (iter.Seq[cluster.AuditRecord], error)

	// Backups. A wrapper of Backup must pass ctx on, or a local backup needs a quorum too.

	Backup(ctx context.Context, w io.Writer) (cluster.Backup, error)
	ReadBackup(r io.Reader) (cluster.Backup, error)
	Restore(ctx context.Context, b cluster.Backup, progress func(arrived, total int64), conditions ...cluster.Condition) (uint64, error)

	// Members and mirrors.

	Members() []cluster.Member
	Survey(ctx context.Context) []cluster.MemberReport
	Mirrors(ctx context.Context) []cluster.MirrorReport
	AddMember(ctx context.Context, member cluster.Peer) error
	RemoveMember(ctx context.Context, id string) error
	PromoteMember(ctx context.Context, id string) error
	DemoteMember(ctx context.Context, id string) error
	TransferLeadership(ctx context.Context, id string) error

	// Health and limits.

	Identity() string
	Err() error
	Metrics() []cluster.Metric
	Load(ctx context.Context) (cluster.Load, error)
	Quotas() []cluster.QuotaUse
	QuotaPatterns() []cluster.QuotaPattern
	// QuotaAt lets a Backend also serve package couch.
	QuotaAt(path tree.Path) cluster.QuotaUse
	Settings() cluster.Settings
	Memory() cluster.Memory
	WorkMemory() cluster.WorkMemory

	// The accounting of requests.

	BeginRequest(ctx context.Context) (_ context.Context, end func())
	RecordRead(ctx context.Context, path tree.Path)
	RecordRefusal(ctx context.Context, refusal cluster.Refusal)
}

var _ Backend = (*cluster.Node)(nil)
