package fsm

import (
	"iter"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// quotaNode is a trie node with the quotas at and below one path, sorted by path. A
// command walks the trie along its own path, so a write outside every quota stops
// at the first key.
type quotaNode struct {
	all     []protocol.PathQuota
	beneath map[string]*quotaNode
}

// newQuotaNode builds the trie for quotas whose paths share their first depth keys.
func newQuotaNode(all []protocol.PathQuota, depth int) *quotaNode {
	node := &quotaNode{all: all, beneath: make(map[string]*quotaNode)}
	for rest := all; len(rest) > 0; {
		if len(rest[0].Path) == depth {
			rest = rest[1:]
			continue
		}
		key, n := rest[0].Path[depth], 1
		for n < len(rest) && rest[n].Path[depth] == key {
			n++
		}
		node.beneath[key], rest = newQuotaNode(rest[:n], depth+1), rest[n:]
	}
	return node
}

// own returns the quota at the node's own path, which has depth keys, or nil.
func (n *quotaNode) own(depth int) []protocol.PathQuota {
	if len(n.all) > 0 && len(n.all[0].Path) == depth {
		return n.all[:1]
	}
	return nil
}

// at returns the quota at path below the root n, or nil.
func (n *quotaNode) at(path tree.Path) []protocol.PathQuota {
	for _, key := range path {
		n = n.beneath[key]
		if n == nil {
			return nil
		}
	}
	return n.own(len(path))
}

// affected iterates over the quotas that a write to path can exceed: those at its
// ancestors, at path and below it.
func (n *quotaNode) affected(path tree.Path) iter.Seq[protocol.PathQuota] {
	return func(yield func(protocol.PathQuota) bool) {
		node := n
		for depth, key := range path {
			for _, quota := range node.own(depth) {
				if !yield(quota) {
					return
				}
			}
			node = node.beneath[key]
			if node == nil {
				return
			}
		}
		for _, quota := range node.all {
			if !yield(quota) {
				return
			}
		}
	}
}

// growthPerByte is an upper bound on the items or bytes that one byte of an encoded
// command can add. It exceeds 1 because array elements get keys that are not in the
// command, and a small number counts as 8 bytes.
const growthPerByte = 32

// affectedQuotas iterates over the quotas that the operations can exceed, possibly with
// repeats. After more than MaxQuotas it yields every quota once and stops, which
// bounds the work.
func (d *Draft) affectedQuotas(operations []protocol.Operation) iter.Seq[protocol.PathQuota] {
	return func(yield func(protocol.PathQuota) bool) {
		root, visited := d.currentRules().quotas, 0
		for _, operation := range operations {
			if visited > MaxQuotas {
				slices.Values(root.all)(yield)
				return
			}
			if !operation.Kind.Grows() {
				continue
			}
			for quota := range root.affected(operation.Path) {
				visited++
				if !yield(quota) {
					return
				}
			}
		}
	}
}

// nearQuota reports whether the operations might exceed a quota. If every affected
// quota has enough headroom for any command of this size, the check after applying
// is skipped.
func (d *Draft) nearQuota(operations []protocol.Operation) bool {
	if slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind == protocol.OpQuota }) {
		return true
	}
	growth := uint64(d.size) * growthPerByte
	if d.nearPattern(operations, growth) {
		return true
	}
	if len(d.currentRules().quotas.all) == 0 {
		return false
	}
	for quota := range d.affectedQuotas(operations) {
		item, _ := d.edit.Get(quota.Path)
		if exceededLimit(quota.Quota, UsageOf(item), growth) {
			return true
		}
	}
	return false
}

// exceededLimit reports whether usage plus growth exceeds any limit.
func exceededLimit(q Quota, usage Usage, growth uint64) bool {
	now := protocol.Measures(usage)
	for i, limit := range protocol.Measures(Usage(q)) {
		if limit > 0 && now[i]+growth > limit {
			return true
		}
	}
	return false
}

// overQuota returns the first quota that is now exceeded in a measure that the operations
// increased, or nil. It skips the quotas that excused accepts, unless that is nil.
func (d *Draft) overQuota(operations []protocol.Operation, before tree.Mark, excused excuse) *QuotaError {
	for quota := range d.affectedQuotas(operations) {
		d.cost.charge(pathCost(quota.Path))
		item, _ := d.edit.Get(quota.Path)
		if !exceededLimit(quota.Quota, UsageOf(item), 0) {
			continue
		}
		over := d.unexcused(quota, item, before, excused)
		if over != nil {
			return over
		}
	}
	return nil
}

// unexcused returns an error if item, which is at the quota's path, has grown beyond it without an excuse.
func (d *Draft) unexcused(quota protocol.PathQuota, item tree.Item, before tree.Mark, excused excuse) *QuotaError {
	previous, _ := before.Get(quota.Path)
	over := violatedQuota(quota, UsageOf(item), UsageOf(previous))
	if over == nil && excused != nil && d.addsSpare() {
		over = violatedQuota(quota, UsageOf(item), Usage{})
	}
	if over != nil && excused != nil && excused(quota, UsageOf(previous), UsageOf(item)) {
		return nil
	}
	return over
}

// violatedQuota returns an error for the first measure in which usage exceeds both q and the previous
// usage, or nil.
func violatedQuota(q protocol.PathQuota, usage, previous Usage) *QuotaError {
	now, then := protocol.Measures(usage), protocol.Measures(previous)
	for i, limit := range protocol.Measures(Usage(q.Quota)) {
		if limit > 0 && now[i] > limit && now[i] > then[i] {
			return &QuotaError{Path: q.Path, What: protocol.QuotaFields[i], Would: now[i], Limit: limit}
		}
	}
	return nil
}

// CheckQuotas returns a [*QuotaError] if giving the item at path the value that it has in t would exceed a quota.
func (s State) CheckQuotas(t *tree.Tree, path tree.Path) error {
	for ; len(path) > 0; path = path[:len(path)-1] { // missing parents are written too
		if _, exists := s.Tree.Get(path[:len(path)-1]); exists {
			break
		}
	}
	old, existed := s.Tree.Get(path)
	next, exists := t.Get(path)
	violated := func(quota protocol.PathQuota) *QuotaError {
		item, _ := s.Tree.Get(quota.Path)
		usage := UsageOf(item)
		if quota.Path.HasPrefix(path) {
			written, _ := t.Get(quota.Path)
			usage = UsageOf(written)
		} else if exists && path.HasPrefix(quota.Path) {
			usage.Items += uint64(next.Count()) - uint64(old.Count())
			usage.Bytes += uint64(next.Bytes()) - uint64(old.Bytes())
			if !existed {
				usage.Items++
				if len(quota.Path) == len(path)-1 {
					usage.Children++
				}
			}
		}
		return violatedQuota(quota, usage, UsageOf(item))
	}
	rules, free := s.parsedRules(), new(meter)
	for _, quota := range rules.quotas.all {
		over := violated(quota)
		if over != nil {
			return over
		}
	}
	var err error
	w := matchWalk{free, func(pattern protocol.PathQuota, at tree.Path, _ tree.Item) bool {
		over := violated(protocol.PathQuota{Path: at, Quota: pattern.Quota})
		if over != nil && rules.governs(pattern, at, free) {
			over.Path, err = slices.Clone(at), over
		}
		return err == nil
	}}
	w.start(rules.patterns, t.Root(), subtreeScope(path))
	return err
}
