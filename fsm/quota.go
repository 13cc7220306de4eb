package fsm

import (
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// UsageOf returns the usage of the subtree at item, in constant time. A missing
// item has zero usage.
func UsageOf(item tree.Item) Usage {
	return Usage{Items: uint64(item.Count()), Bytes: uint64(item.Bytes()), Children: uint64(item.Len())}
}

// quotaKey returns the place of a quota in the settings tree.
func quotaKey(path tree.Path, wildcards uint64) tree.Path {
	key := itemKey(path)
	if wildcards != 0 {
		key += "-" + strconv.FormatUint(wildcards, 16)
	}
	return tree.Path{settingQuotas, key}
}

// Quotas returns all quotas and patterns, sorted by path.
func (s State) Quotas() []protocol.PathQuota { return quotasIn(s.Settings) }

// quotasIn returns the quotas in a settings tree, sorted by path, so that those in
// one subtree are adjacent.
func quotasIn(settings *tree.Tree) []protocol.PathQuota {
	list, _ := settings.Get(tree.Path{settingQuotas})
	var all []protocol.PathQuota
	for _, item := range list.Children() {
		encoded, _ := item.Child(quotaPath)
		path, _, _ := tree.Internals.ConsumePath(encoded.Value().Bytes()) // written by setQuota
		limits, _ := item.Child(quotaLimits)
		quota, _ := protocol.QuotaOf(path, limits.Value())
		all = append(all, quota)
	}
	slices.SortStableFunc(all, func(a, b protocol.PathQuota) int { return slices.CompareFunc(a.Path, b.Path, tree.CompareKeys) })
	return all
}
