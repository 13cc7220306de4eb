package protocol

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// A quota limits the size of the subtree at a path. It is set by OpQuota and
// belongs to the path, not to an item. A command that would leave the subtree over
// a limit is rejected unless it does not increase that measure. Shrinking writes,
// removals and lifetime operations therefore always pass. On-leave operations and
// coordination have wider limits; see quotaForOnLeave and fsm/quota_room.go.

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
// level 4 on, fsm.Coordination may exceed one by 2,048 items or children and 512 KiB, plus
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

// QuotaFields names the limits of a quota, in its encoded value and in errors.
var QuotaFields = [...]string{"items", "bytes", "children"}

// Measures returns the measures of u in the order of [QuotaFields].
func Measures(u Usage) [3]uint64 { return [...]uint64{u.Items, u.Bytes, u.Children} }

// Share returns the largest fraction of any limit that usage consumes, where 1
// means that the limit is reached. It returns 0 if q has no limits.
func (q Quota) Share(usage Usage) float64 {
	share := 0.0
	taken := Measures(usage)
	for i, limit := range Measures(Usage(q)) {
		if limit > 0 {
			share = max(share, float64(taken[i])/float64(limit))
		}
	}
	return share
}

// Value returns q as the value of an [OpQuota] operation.
func (q Quota) Value() tree.Value { return tree.ObjectValue(LimitValues(q)) }

// LimitValues returns the limits that are set, by their names.
func LimitValues(q Quota) map[string]tree.Value {
	members := make(map[string]tree.Value)
	for i, limit := range Measures(Usage(q)) {
		if limit > 0 {
			members[QuotaFields[i]] = tree.IntValue(int64(min(limit, math.MaxInt64)))
		}
	}
	return members
}

// QuotaOf is the inverse of PathQuota.Operation.
func QuotaOf(path tree.Path, value tree.Value) (PathQuota, error) {
	var limits [len(QuotaFields)]uint64
	known := 0
	wildcards, isPattern := value.Get(quotaWildcards)
	if isPattern {
		known++
		err := checkWildcards(path, wildcards)
		if err != nil {
			return PathQuota{}, err
		}
	}
	for i, name := range QuotaFields {
		member, ok := value.Get(name)
		if !ok {
			continue
		}
		known++
		if member.Kind() != tree.Int || member.Int() < 1 {
			return PathQuota{}, fmt.Errorf("%w: quota of %v %s; the limit must be an integer from 1 to %d", tree.ErrInvalid, member, name, int64(math.MaxInt64))
		}
		limits[i] = uint64(member.Int())
	}
	if value.Kind() != tree.Object || value.Len() != known {
		return PathQuota{}, fmt.Errorf("%w: a quota must be an object with only the fields items, bytes and children; got %v", tree.ErrInvalid, value)
	}
	return PathQuota{path, uint64(wildcards.Int()), Quota{limits[0], limits[1], limits[2]}}, nil
}

// A quota with wildcards is a pattern. It limits each matching item separately, and stores nothing for
// an item, because usage takes constant time. One quota governs a path: its own, or else the pattern that
// has a literal key where the other matching patterns have their first different wildcard.

const (
	// quotaWildcards is the field of an OpQuota's value that holds PathQuota.Wildcards.
	quotaWildcards = "wildcards"
	// wildcardKey stands for a wildcard in the path of a pattern.
	wildcardKey = "*"
)

// IsWildcard reports whether key i of the quota's path matches any key.
func (q PathQuota) IsWildcard(i int) bool { return q.Wildcards>>i&1 == 1 }

// Pattern returns the quota's path as text, with a bare * for each wildcard.
func (q PathQuota) Pattern() string { return q.text(tree.Path.String) }

// text is like Pattern, but formats each literal key with format.
func (q PathQuota) text(format func(tree.Path) string) string {
	keys := slices.Clone(q.Path)
	for i := range keys {
		if !q.IsWildcard(i) {
			keys[i] = format(q.Path[i : i+1])
		}
	}
	return strings.Join(keys, ".")
}

// Operation returns the [OpQuota] that sets q, or removes it if it has no limits.
func (q PathQuota) Operation() Operation {
	fields := LimitValues(q.Quota)
	if q.Wildcards != 0 {
		fields[quotaWildcards] = tree.IntValue(int64(q.Wildcards))
	}
	return Operation{Kind: OpQuota, Path: q.Path, Value: tree.ObjectValue(fields)}
}

// Wildcards returns PathQuota.Wildcards for an OpQuota, and 0 for other operations.
func (o *Operation) Wildcards() uint64 {
	if o.Kind != OpQuota {
		return 0
	}
	field, _ := o.Value.Get(quotaWildcards)
	return uint64(field.Int())
}

// checkWildcards returns an error unless field is a valid encoding of the wildcards of path.
func checkWildcards(path tree.Path, field tree.Value) error {
	var possible uint64
	for i, key := range path {
		if key == wildcardKey {
			possible |= 1 << i
		}
	}
	if field.Kind() != tree.Int || field.Int() < 1 || uint64(field.Int())&^possible != 0 {
		return fmt.Errorf("%w: the wildcards of a quota must be a positive integer with a bit only for keys that are *; got %.40s", tree.ErrInvalid, field)
	}
	return nil
}
