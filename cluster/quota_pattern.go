package cluster

import (
	"context"
	"fmt"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// SetQuotaPattern returns an operation that sets a quota for each item that matches pattern, now or later. The
// pattern is a path in the syntax of [tree.ParsePath], in which each unquoted * matches one key:
//
//	cluster.SetQuotaPattern("tenants.*", cluster.Quota{Items: 10_000})
//
// Each match is limited separately, by the rules of [SetQuota]. The zero [Quota] removes the pattern. A pattern
// counts as one of the cluster's 1,024 quotas, however many items match.
//
// One quota applies to a path. A quota from [SetQuota] replaces all limits of the patterns that match its path.
// Among patterns, the one that has a literal key where they first differ applies. The quotas of the path's
// ancestors apply as well.
//
// The write fails with [ErrInvalid] or [ErrTooLarge] if the pattern is malformed, has no * or contains **, and with
// [ErrLevel] below feature level 10.
func SetQuotaPattern(pattern string, quota Quota) Op {
	group, err := tree.Internals.ParseGroup(pattern)
	path, wildcards := group.Keys()
	if err == nil && wildcards == 0 {
		err = fmt.Errorf("%w: the pattern %.200q has no unquoted *; set the quota of a path instead", ErrInvalid, pattern)
	}
	return Op{operation: protocol.PathQuota{Path: path, Wildcards: wildcards, Quota: quota}.Operation(), err: err}
}

// SetQuotaPattern sets a quota for each item that matches pattern, such as "tenants.*", or removes it if quota is
// zero; see [SetQuotaPattern] for the rules. It blocks and fails as [Node.Apply] does.
func (n *Node) SetQuotaPattern(ctx context.Context, pattern string, quota Quota) error {
	_, err := n.write(ctx, SetQuotaPattern(pattern, quota))
	return err
}

// QuotaPattern is a quota from [SetQuotaPattern], with its fullest matches.
type QuotaPattern struct {
	// Pattern selects the limited subtrees, as in "tenants.*".
	Pattern string
	// Quota holds the limits of each match.
	Quota Quota
	// Matches is the number of existing items to which the pattern applies. It omits those where another quota replaces it.
	Matches int
	// Fullest has up to 10 of them, by descending [QuotaUse.Share] and then in path order.
	Fullest []QuotaUse
}

// fullestMatches is the maximum length of QuotaPattern.Fullest.
const fullestMatches = 10

// QuotaPatterns returns all quota patterns, with their usage in this node's local state. It does not block, and
// takes time in proportion to the matches.
func (n *Node) QuotaPatterns() []QuotaPattern {
	state := n.applied.State()
	var all []QuotaPattern
	for _, quota := range state.Quotas() {
		if quota.Wildcards == 0 {
			continue
		}
		p := QuotaPattern{Pattern: quota.Pattern(), Quota: quota.Quota}
		for path, usage := range state.QuotaMatches(quota) {
			p.Matches++
			at, share := len(p.Fullest), quota.Share(usage)
			for at > 0 && p.Fullest[at-1].Share() < share {
				at--
			}
			if at < fullestMatches {
				kept := p.Fullest[:min(len(p.Fullest), fullestMatches-1)]
				p.Fullest = slices.Insert(kept, at, QuotaUse{Path: slices.Clone(path), Quota: quota.Quota, Usage: usage})
			}
		}
		all = append(all, p)
	}
	return all
}

// QuotaAt returns the quota that applies to the item at path, which need not exist, with its usage in this node's
// local state. That is the path's own quota, or else that of a pattern. The limits are zero if there is neither;
// the quotas of ancestors do not count. QuotaAt does not block.
func (n *Node) QuotaAt(path tree.Path) QuotaUse {
	state := n.applied.State()
	item, _ := state.Tree.Get(path)
	return QuotaUse{Path: slices.Clone(path), Quota: state.QuotaAt(path), Usage: fsm.UsageOf(item)}
}

// quotaUses iterates over the quotas of all paths and the matches of all patterns. Each Path is valid only until
// the next one.
func (n *Node) quotaUses(yield func(QuotaUse) bool) {
	for _, use := range n.Quotas() {
		if !yield(use) {
			return
		}
	}
	state := n.applied.State()
	for _, quota := range state.Quotas() {
		if quota.Wildcards == 0 {
			continue
		}
		for path, usage := range state.QuotaMatches(quota) {
			if !yield(QuotaUse{Path: path, Quota: quota.Quota, Usage: usage}) {
				return
			}
		}
	}
}
