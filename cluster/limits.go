package cluster

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/shares"
	"example.com/gstate/tree"
)

// Quota limits the subtree at a path. Items limits the descendants at all levels,
// Children the direct children, and Bytes the size of keys and values, including
// the item's own (a number counts as 8 bytes). A zero field means no limit.
type Quota = protocol.Quota

// Usage is the size of a subtree, in the units of a [Quota].
type Usage = protocol.Usage

// QuotaError gives the details of [ErrQuota]: the quota's Path, What was exceeded
// ("items", "bytes", "children" or "memory"), the usage that the write Would have
// caused, and the Limit.
type QuotaError = protocol.QuotaError

// QuotaUse is a quota with its current usage.
type QuotaUse struct {
	// Path is the root of the limited subtree.
	Path tree.Path
	// Quota holds the limits.
	Quota Quota
	// Usage is the subtree's current size.
	Usage Usage
}

// Share returns the highest ratio of usage to limit among the quota's limits. 1
// means that the quota is full.
func (q QuotaUse) Share() float64 { return q.Quota.Share(q.Usage) }

// SetQuota returns an operation that sets the quota for path, which need not exist.
// The zero [Quota] removes the quota. A cluster can have 1,024 quotas; to limit
// each of many tenants, use [SetQuotaPattern]. In path, "*" is an ordinary key.
//
// A write that would exceed a quota fails with [ErrQuota]. Only the final state of
// a transaction counts. A write that does not increase usage, such as a deletion or
// a lease operation, succeeds even if the quota is already exceeded. The leader
// logs a warning when a quota is 80% full. The locks, claims and other coordination of
// package recipe may exceed a quota by a bounded amount; see [protocol.Quota].
//
// [OnLeave] operations may fill twice the quota, plus 1,024 items or children and 64 KiB, and are
// dropped beyond that. Restores are exempt. A restore brings back the backup's quotas, and keeps
// those of other paths.
func SetQuota(path tree.Path, quota Quota) Op { return newOp(protocol.OpQuota, path, quota.Value()) }

// SetQuota sets the quota for path, or removes it if quota is zero; see [SetQuota]
// for the rules. It blocks and fails as [Node.Apply] does.
func (n *Node) SetQuota(ctx context.Context, path tree.Path, quota Quota) error {
	_, err := n.write(ctx, SetQuota(path, quota))
	return err
}

// Quotas returns the quotas from [SetQuota] in path order, with their usage in this node's local
// state. [Node.QuotaPatterns] returns the others. It does not block.
func (n *Node) Quotas() []QuotaUse {
	state := n.applied.State()
	var all []QuotaUse
	for _, quota := range state.Quotas() {
		if quota.Wildcards != 0 {
			continue
		}
		item, _ := state.Tree.Get(quota.Path)
		all = append(all, QuotaUse{Path: quota.Path, Quota: quota.Quota, Usage: fsm.UsageOf(item)})
	}
	return all
}

const (
	// quotaWarning is the fraction of a quota from which the leader logs a warning.
	quotaWarning = 0.8
	// quotaCheckInterval is how often the leader checks quota usage.
	quotaCheckInterval = 10 * time.Second
	// quotasNamed is the most quotas that one warning names.
	quotasNamed = 5
)

// watchQuotas warns of nearly full quotas while this node leads, at most once for each check. It warns
// of a quota again only after the usage has dropped below quotaWarning.
func (n *Node) watchQuotas(ctx context.Context) {
	var warned map[string]bool
	n.leaders.Every(ctx, quotaCheckInterval, func(context.Context) {
		near := map[string]bool{}
		var unreported []QuotaUse
		for quota := range n.quotaUses {
			if quota.Share() < quotaWarning {
				continue
			}
			path := quota.Path.String()
			if near[path] = true; !warned[path] {
				quota.Path = slices.Clone(quota.Path)
				unreported = append(unreported, quota)
			}
		}
		warned = near
		n.warnOfQuotas(unreported)
	})
}

// warnOfQuotas logs one line for any number of nearly full quotas, since a new leader finds all of them at once.
func (n *Node) warnOfQuotas(quotas []QuotaUse) {
	taken := func(q QuotaUse) string { return fmt.Sprintf("%.0f%%", 100*q.Share()) }
	switch len(quotas) {
	case 0:
	case 1:
		n.log.Warn("quota is nearly full", "path", quotas[0].Path.String(), "taken", taken(quotas[0]))
	default:
		slices.SortStableFunc(quotas, func(a, b QuotaUse) int { return cmp.Compare(b.Share(), a.Share()) })
		var fullest []string
		for _, q := range quotas[:min(len(quotas), quotasNamed)] {
			fullest = append(fullest, q.Path.String()+" "+taken(q))
		}
		n.log.Warn("quotas are nearly full", "count", len(quotas), "fullest", strings.Join(fullest, ", "))
	}
}

// Settings holds the cluster-wide limits and the target number of voters. They are replicated
// to every member, including those that join later, but are not part of a [Backup]. A zero
// field selects its default; [protocol.Settings] gives the ranges.
//
//   - KeyBytes, Depth, ValueBytes: the longest key, deepest item, and longest string or bytes value.
//   - CommandBytes, Operations: the encoded size of a write, and its number of operations.
//   - Sessions: the number of sessions, of which each node that writes has one.
//   - Watches: the number of HTTP watch streams on each member.
//   - Voters: the number of voters that the leader maintains: 3, 5 or 7.
//   - LeaderZones: the zones that should have the leader, best first, as in "west,east"; see [Config].Zone.
//     [NoLeaderZones] removes the list.
type Settings = protocol.Settings

// SetSettings returns an operation that changes the non-zero fields of settings and
// keeps the others. Later writes that exceed the new limits fail with
// [ErrTooLarge]. Existing items are not affected: they can still be read, deleted
// and given leases.
func SetSettings(settings Settings) Op { return newOp(protocol.OpSettings, nil, settings.Value()) }

// SetSettings changes the cluster-wide settings that are non-zero in settings; see
// [SetSettings]. It blocks and fails as [Node.Apply] does. The error matches
// [ErrInvalid] if a setting is out of range or a mirror sets Voters or LeaderZones.
func (n *Node) SetSettings(ctx context.Context, settings Settings) error {
	_, err := n.write(ctx, SetSettings(settings))
	return err
}

// Settings returns the effective settings in this node's local state, with defaults
// filled in. Watches is 0 if it has not been set; each member then uses its own
// limit. Settings does not block.
func (n *Node) Settings() Settings {
	chosen := n.applied.State().Chosen()
	return Settings{
		KeyBytes:     cmp.Or(chosen.KeyBytes, tree.MaxKeyBytes),
		Depth:        cmp.Or(chosen.Depth, tree.MaxDepth),
		ValueBytes:   cmp.Or(chosen.ValueBytes, tree.MaxValueBytes),
		CommandBytes: cmp.Or(chosen.CommandBytes, protocol.MaxCommandBytes),
		Operations:   cmp.Or(chosen.Operations, protocol.MaxOperations),
		Sessions:     cmp.Or(chosen.Sessions, protocol.MaxSessionsAtLevel3),
		Watches:      chosen.Watches,
		Voters:       cmp.Or(chosen.Voters, max(3, len(n.part.initialMembers()))),
		LeaderZones:  chosen.LeaderZones,
	}
}

// MinMemoryBudget is the smallest valid Config.MemoryBudget.
const MinMemoryBudget = shares.MinBudget

// Memory compares the size of the state with the memory available for it. All
// figures are in bytes.
//
// Near the limit, writes behave as follows:
//
//   - A small write can need more room than it stores. A write that enlarges a small record may need up to 11 kB, and a
//     new record is accepted only if it would fit with each of its fields counted as a full item.
//   - Moves and writes into arrays are slower, because the leader runs them one at a time.
//   - A rejected write can also fail with [ErrGivenUp], if the rejection is lost and memory is freed before the node
//     retries. The write was not applied.
//   - A removal also frees the TTLs and owners of the removed items. If there are many thousands, they are freed in the background.
type Memory struct {
	// Budget is this node's memory budget; see Config.MemoryBudget.
	Budget int64
	// State is the estimated heap size of the items and their lifetimes.
	// It is the same on all nodes at the same point in the log.
	State int64
	// Limit is the size beyond which State may not grow: about a quarter of the
	// smallest budget among this node and the voters.
	Limit int64
	// LimitedBy is the ID of the node with that budget. If it is a mirror, the cluster
	// accepts more, and the mirror stops following at twice Limit.
	LimitedBy string
}

// Share returns State as a fraction of Limit. From 1 on, writes that grow the state
// fail with [ErrQuota].
func (m Memory) Share() float64 { return float64(m.State) / float64(m.Limit) }

// Memory returns the size of this node's state and its limit. It does not block.
func (n *Node) Memory() Memory {
	u := n.memory.OwnUsage()
	return Memory{Budget: u.Budget, State: u.State, Limit: u.Limit, LimitedBy: u.LimitedBy}
}

// WorkMemory is the memory that a node's work holds beside the state, in estimated bytes.
type WorkMemory struct {
	// Used is the sum of the kinds below. Beyond Limit, requests wait their turn, and
	// new or growing watches fail with ErrBusy. Limit is about three eighths of the node's
	// budget, and less if the state or the heap is too large; see Config.HeapLimit.
	Used, Limit int64
	// Watches covers watches, views and indexes. Watches may use two thirds of what views and indexes
	// leave of Limit, which grows if they would leave less than an eighth.
	// Queries covers the results that are being computed or sent.
	Watches, Queries int64
	// History covers rebuilt past trees. OldTrees is what backups, snapshots and slow HTTP
	// clients keep alive of earlier revisions. Trees that the service itself keeps are not counted.
	History, OldTrees int64
	// Bodies covers HTTP request bodies, and Snapshots the snapshots and backups in transfer.
	Bodies, Snapshots int64
	// Writes covers the writes that are queued for the leader. Their first 8 to 64 MiB, depending on the
	// budget, do not count against Limit. Keys covers the stored idempotency keys.
	Writes, Keys int64
	// Waiting is the number of requests that wait for memory.
	Waiting int
}

// WorkMemory returns this node's use of memory beside the state. It does not block.
func (n *Node) WorkMemory() WorkMemory {
	s := n.account.Stats()
	return WorkMemory{
		Used: s.Used.Total(), Limit: s.Capacity, Waiting: s.Waiting,
		Watches: s.Used[account.Watches], Queries: s.Used[account.Queries],
		History: s.Used[account.History], OldTrees: s.Used[account.OldTrees],
		Bodies: s.Used[account.Bodies], Snapshots: s.Used[account.Snapshots],
		Writes: s.Used[account.Writes], Keys: s.Used[account.Keys],
	}
}

// runAccount monitors the memory account until ctx is done.
func (n *Node) runAccount(ctx context.Context) {
	n.account.Run(ctx, account.MonitorOptions{
		StateLimit: n.cfg.shares().State, HeapLimit: int64(min(n.cfg.HeapLimit, memory.Unlimited)), Log: n.log,
	})
}

// BeginRequest returns a context for the calls that serve one request. A tree that [Node.TreeAt]
// rebuilds under that context counts against the node's memory until end is called, instead of only
// until TreeAt returns. Use it in a server that holds such trees while it responds to slow clients.
// It does not block. The caller must call end, and should not share the context between requests.
func (n *Node) BeginRequest(ctx context.Context) (_ context.Context, end func()) {
	ctx, _, end = n.account.Join(ctx)
	return ctx, end
}

// ProcessMemoryLimit returns the memory available to this process in bytes: the
// smallest of its cgroup limits (version 1 or 2, including memory.high and all ancestors), the Go
// runtime's soft limit (GOMEMLIMIT), the machine's RAM, and RLIMIT_DATA less what
// thread stacks and the runtime's tables take from it. On macOS it considers only the
// soft limit and the RAM, and on other systems only the soft limit. If no limit is
// known, it returns 1<<60. On a 32-bit platform it returns at most 2 GiB.
// It is the default of [Config].MemoryBudget.
func ProcessMemoryLimit() uint64 { return memory.ProcessLimit() }
