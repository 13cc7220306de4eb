// Package nodeapi completes the node that a program passes to packages recipe, web and couch.
//
// Their Node interfaces are released and cannot grow, so a program's wrapper may lack methods of [cluster.Node] that
// those packages use. A constructor calls [Adapt] once, and embeds the result beside its argument.
package nodeapi

import (
	"context"
	"io"
	"iter"
	"log/slog"
	"reflect"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// The optional methods, in the groups in which releases have added them. A group must not grow, because existing
// wrappers would lose all of it.
type (
	logging  interface{ Logger() *slog.Logger }
	identity interface{ Identity() string }
	status   interface{ Status() cluster.Status }
	quotas   interface{ Quotas() []cluster.QuotaUse }
	memory   interface{ Memory() cluster.Memory }
	work     interface{ WorkMemory() cluster.WorkMemory }
	local    interface{ Tree() *tree.Tree }
	leases   interface {
		Lease(tree.Path) (time.Duration, bool)
	}
	owners interface {
		Owners(tree.Path) (ephemeral, dependent bool)
	}
	mirrors interface {
		Mirrors(context.Context) []cluster.MirrorReport
	}
	declared interface {
		Declared(tree.Path) (cluster.Declaration, bool)
	}
	recipes interface {
		Declarations(cluster.DeclarationFilter) iter.Seq[cluster.Declaration]
		CheckRecipe(cluster.Recipe) error
	}
	origins interface {
		Origin(ctx context.Context, revision uint64) (at time.Time, author string, err error)
	}
	recording interface {
		RecordRead(context.Context, tree.Path)
		RecordRefusal(context.Context, cluster.Refusal)
	}
	accounting interface {
		BeginRequest(context.Context) (context.Context, func())
	}
	backups interface {
		ReadBackup(io.Reader) (cluster.Backup, error)
	}
	history interface {
		TreeAt(ctx context.Context, revision uint64, queries ...tree.Query) (*tree.Tree, error)
		History(ctx context.Context, path tree.Path, before uint64) iter.Seq2[cluster.ItemChange, error]
		CompactHistory(ctx context.Context, revision uint64) error
	}
	undo interface {
		RevisionAt(ctx context.Context, at time.Time) (uint64, error)
		PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*cluster.RevertPlan, error)
		HistoryLimit() int64
	}
	audit interface {
		Audit(before uint64) (iter.Seq[cluster.AuditRecord], error)
	}
	unexported interface{ nodehook.Methods }
	load       interface {
		Load(context.Context) (cluster.Load, error)
	}
	feeds interface {
		// WatchAll watches several queries at one revision, until yield returns false or the watch fails. head has
		// no result. Unless it is a progress event, events has one for each query, in which Progress marks an unchanged
		// result. That slice is valid only during the call. values reports which queries need Event.Value.
		// The options that apply are Progress, ProgressAt, RequireLeader and GuardLinks.
		WatchAll(ctx context.Context, queries []tree.Query, values []bool, yield func(head cluster.Event, events []cluster.Event) bool, options ...cluster.WatchOption) error
		// ProgressAt returns an option that requests a progress event as soon as the node has applied a milestone.
		ProgressAt(*nodehook.Milestones) cluster.WatchOption
		// Leaderless returns how long the node has had no leader, and how long cluster.RequireLeader allows.
		Leaderless() (elapsed, limit time.Duration)
	}
)

// Adapter has every method of [cluster.Node] that is optional in recipe, web or couch. It is safe for concurrent use.
type Adapter struct {
	logging
	identity
	status
	quotas
	memory
	work
	local
	leases
	owners
	mirrors
	declared
	recipes
	origins
	recording
	accounting
	backups
	history
	undo
	audit
	unexported
	load
	feeds

	// Has reports which methods are real, for callers that must tell "none" from "unknown".
	Has struct{ Leases, Recipes, Memory, Undo, ReadBackup, Feeds bool }

	lifetimes owned.Lifetimes

	missing []reflect.Type
	logged  sync.Once
}

// Adapt returns the optional methods of node. Each is the node's own if it has one. Otherwise a method that only
// describes the cluster comes from a node that the wrapper embeds. Methods that read values, write or admit requests never
// do, because they would bypass a wrapper that restricts access. The remaining methods are those of fallback.
//
// Adapt does not call node: a handler may be created with a node that is still nil.
func Adapt(node any) *Adapter {
	a, f, all := new(Adapter), new(fallback), layers(node)
	choose[logging](a, &a.logging, all, f)
	choose[identity](a, &a.identity, all, f)
	choose[status](a, &a.status, all, f)
	choose[owners](a, &a.owners, all, f)
	choose[mirrors](a, &a.mirrors, all, f)
	choose[origins](a, &a.origins, all, f)
	choose[recording](a, &a.recording, all, f)
	a.Has.Leases = choose[leases](a, &a.leases, all, f)
	choose[declared](a, &a.declared, all, f)
	a.Has.Recipes = choose[recipes](a, &a.recipes, all, f)

	own := all[:1]
	choose[quotas](a, &a.quotas, own, f)
	choose[work](a, &a.work, own, f)
	choose[local](a, &a.local, own, f)
	choose[accounting](a, &a.accounting, own, f)
	a.Has.ReadBackup = choose[backups](a, &a.backups, own, f)
	choose[history](a, &a.history, own, f)
	choose[audit](a, &a.audit, own, f)
	choose[unexported](a, &a.unexported, []any{nodehook.Of(node)}, f)
	a.Has.Feeds = choose[feeds](a, &a.feeds, []any{nodehook.Of(node)}, f)
	choose[load](a, &a.load, own, f)
	a.Has.Memory = choose[memory](a, &a.memory, own, f)
	a.Has.Undo = choose[undo](a, &a.undo, own, f)
	a.lifetimes = a.lifetimesOf(all)
	return a
}

// choose sets group to the first of nodes that implements it, and reports whether there is one.
func choose[G any](a *Adapter, group *G, nodes []any, otherwise G) (found bool) {
	for _, node := range nodes {
		if *group, found = node.(G); found {
			return true
		}
	}
	*group, a.missing = otherwise, append(a.missing, reflect.TypeFor[G]())
	return false
}

// layers returns node, its embedded field Node, that value's embedded field Node, and so on.
func layers(node any) []any {
	const maxLayers = 16 // ends a cycle
	all := []any{node}
	for len(all) < maxLayers {
		wrapper := reflect.Indirect(reflect.ValueOf(node))
		if wrapper.Kind() != reflect.Struct || wrapper.Type() == reflect.TypeFor[cluster.Node]() {
			break
		}
		field, ok := wrapper.Type().FieldByName("Node")
		if !ok || !field.Anonymous {
			break
		}
		inner, err := wrapper.FieldByIndexErr(field.Index)
		if err != nil || inner.Kind() != reflect.Interface && inner.Kind() != reflect.Pointer {
			break
		}
		if node = inner.Interface(); !reflect.Indirect(reflect.ValueOf(node)).IsValid() {
			break
		}
		all = append(all, node)
	}
	return all
}

// LogMissing logs a warning with the methods that have fallbacks, if there are any. Later calls do nothing.
func (a *Adapter) LogMissing() {
	a.logged.Do(func() {
		var names []string
		for _, group := range a.missing {
			for i := range group.NumMethod() {
				names = append(names, group.Method(i).Name)
			}
		}
		if len(names) > 0 {
			a.Queued(a.Logger()).Warn("the handler's node lacks methods, so some features are off; embed *cluster.Node in the wrapper",
				"methods", strings.Join(names, ","))
		}
	})
}
