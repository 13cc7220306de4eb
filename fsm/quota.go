package fsm

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strconv"

	"example.com/gstate/tree"
)

// A quota limits the size of the subtree at a path. It is set by OpQuota and
// belongs to the path, not to an item. A command that would leave the subtree over
// a limit is rejected unless it does not increase that measure. Shrinking writes,
// removals and lifetime operations therefore always pass. On-leave operations and
// coordination have wider limits; see Quota.forOnLeave and quota_room.go.

// ErrQuota means that a write would exceed a quota. See [QuotaError].
var ErrQuota = errors.New("over quota")

// MaxQuotas is the maximum number of quotas in a cluster. A pattern counts as one.
const MaxQuotas = 1024

// Usage is the size of a subtree, as quotas measure it.
type Usage struct {
	// Items is the number of descendants at all levels.
	Items uint64
	// Bytes is the size of the item and its descendants, as [tree.Item.Bytes] reports it.
	Bytes uint64
	// Children is the number of direct children.
	Children uint64
}

// Quota limits the [Usage] at a path. A zero field is unlimited. A write that would
// exceed a limit is rejected, unless it does not increase that measure. Removals
// are never rejected by a quota. On-leave operations may exceed one, up to twice its
// limits plus 1,024 items and 64 KiB; beyond that they are dropped. From feature
// level 4 on, [Coordination] may exceed one by 2,048 items or children and 512 KiB, plus
// a sixteenth of its limits.
type Quota Usage

// PathQuota is a quota together with its path.
type PathQuota struct {
	// Path is the root of the limited subtree, or a pattern of such roots.
	Path tree.Path
	// Wildcards has bit i set if key i of Path matches any key. Such a key is "*". If it is not 0, the
	// quota is a pattern, and requires [QuotaPatternLevel].
	Wildcards uint64
	// Quota holds the limits.
	Quota
}

// UsageOf returns the usage of the subtree at item, in constant time. A missing
// item has zero usage.
func UsageOf(item tree.Item) Usage {
	return Usage{Items: uint64(item.Count()), Bytes: uint64(item.Bytes()), Children: uint64(item.Len())}
}

// quotaFields names the limits of a quota, in its encoded value and in errors.
var quotaFields = [...]string{"items", "bytes", "children"}

func (u Usage) fields() [3]uint64 { return [...]uint64{u.Items, u.Bytes, u.Children} }

// Share returns the largest fraction of any limit that usage consumes, where 1
// means that the limit is reached. It returns 0 if q has no limits.
func (q Quota) Share(usage Usage) float64 {
	share := 0.0
	taken := usage.fields()
	for i, limit := range Usage(q).fields() {
		if limit > 0 {
			share = max(share, float64(taken[i])/float64(limit))
		}
	}
	return share
}

// Value returns q as the value of an [OpQuota] operation.
func (q Quota) Value() tree.Value { return tree.ObjectValue(q.limitValues()) }

// limitValues returns the limits that are set, by their names.
func (q Quota) limitValues() map[string]tree.Value {
	members := make(map[string]tree.Value)
	for i, limit := range Usage(q).fields() {
		if limit > 0 {
			members[quotaFields[i]] = tree.IntValue(int64(min(limit, math.MaxInt64)))
		}
	}
	return members
}

// quotaOf is the inverse of PathQuota.Operation.
func quotaOf(path tree.Path, value tree.Value) (PathQuota, error) {
	var limits [len(quotaFields)]uint64
	known := 0
	wildcards, isPattern := value.Get(quotaWildcards)
	if isPattern {
		known++
		err := checkWildcards(path, wildcards)
		if err != nil {
			return PathQuota{}, err
		}
	}
	for i, name := range quotaFields {
		member, ok := value.Get(name)
		if !ok {
			continue
		}
		if known++; member.Kind() != tree.Int || member.Int() < 1 {
			return PathQuota{}, fmt.Errorf("%w: quota of %v %s; the limit must be an integer from 1 to %d", tree.ErrInvalid, member, name, int64(math.MaxInt64))
		}
		limits[i] = uint64(member.Int())
	}
	if value.Kind() != tree.Object || value.Len() != known {
		return PathQuota{}, fmt.Errorf("%w: a quota must be an object with only the fields items, bytes and children; got %v", tree.ErrInvalid, value)
	}
	return PathQuota{path, uint64(wildcards.Int()), Quota{limits[0], limits[1], limits[2]}}, nil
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
func (s State) Quotas() []PathQuota { return quotasIn(s.Settings) }

// quotasIn returns the quotas in a settings tree, sorted by path, so that those in
// one subtree are adjacent.
func quotasIn(settings *tree.Tree) []PathQuota {
	list, _ := settings.Get(tree.Path{settingQuotas})
	var all []PathQuota
	for _, item := range list.Children() {
		encoded, _ := item.Child(quotaPath)
		path, _, _ := tree.ConsumePath(encoded.Value().Bytes()) // written by setQuota
		limits, _ := item.Child(quotaLimits)
		quota, _ := quotaOf(path, limits.Value())
		all = append(all, quota)
	}
	slices.SortStableFunc(all, func(a, b PathQuota) int { return slices.CompareFunc(a.Path, b.Path, tree.CompareKeys) })
	return all
}
