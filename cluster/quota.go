package cluster

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Quota limits the subtree at a path. Items limits the descendants at all levels,
// Children the direct children, and Bytes the size of keys and values, including
// the item's own (a number counts as 8 bytes). A zero field means no limit.
type Quota = fsm.Quota

// Usage is the size of a subtree, in the units of a [Quota].
type Usage = fsm.Usage

// QuotaError gives the details of [ErrQuota]: the quota's Path, What was exceeded
// ("items", "bytes", "children" or "memory"), the usage that the write Would have
// caused, and the Limit.
type QuotaError = fsm.QuotaError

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
// The zero [Quota] removes the quota. A cluster can have 1,024 quotas.
//
// A write that would exceed a quota fails with [ErrQuota]. Only the final state of
// a transaction counts. A write that does not increase usage, such as a deletion or
// a lease operation, succeeds even if the quota is already exceeded. The leader
// logs a warning when a quota is 80% full. The locks, claims and other coordination of
// package recipe may exceed a quota by a bounded amount; see [fsm.Quota].
//
// [OnLeave] operations and restores are exempt. A restore brings back the backup's
// quotas, and keeps those of other paths.
func SetQuota(path tree.Path, quota Quota) Op { return newOp(fsm.OpQuota, path, quota.Value()) }

// SetQuota sets the quota for path, or removes it if quota is zero; see [SetQuota]
// for the rules. It blocks and fails as [Node.Apply] does, and fails with
// [ErrLevel] while a member runs a release without quotas.
func (n *Node) SetQuota(ctx context.Context, path tree.Path, quota Quota) error {
	_, err := n.write(ctx, SetQuota(path, quota))
	return err
}

// Quotas returns all quotas in path order, with their usage in this node's local
// state. It does not block.
func (n *Node) Quotas() []QuotaUse {
	state := n.applied.State()
	var all []QuotaUse
	for _, quota := range state.Quotas() {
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
)

// watchQuotas logs a warning for each nearly full quota while this node leads. It warns again only
// after the usage has dropped below quotaWarning.
func (n *Node) watchQuotas(ctx context.Context) {
	var warned map[string]bool
	n.leaders.Every(ctx, quotaCheckInterval, func(context.Context) {
		near := map[string]bool{}
		for _, quota := range n.Quotas() {
			if quota.Share() < quotaWarning {
				continue
			}
			path := quota.Path.String()
			if near[path] = true; !warned[path] {
				n.log.Warn("quota is nearly full", "path", path, "taken", fmt.Sprintf("%.0f%%", 100*quota.Share()))
			}
		}
		warned = near
	})
}
