package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// earlyCost is the minimum cost at which a command's values are checked against the quotas before
// they are built. Smaller commands are cheap to build and roll back.
const earlyCost = 1 << 20

// certainlyOverQuota returns a quota that the operations are certain to exceed, or nil if they must
// be applied to find out. It examines only the last operation that writes the tree, because no
// later operation can remove that value. QuotaError.Would is then a lower bound.
//
// Below CostLevel it returns only the exact error that applying the operations would produce, so
// that an old log with such a command replays identically and in little memory.
func (d *Draft) certainlyOverQuota(operations []protocol.Operation) *QuotaError {
	if d.cost.spent < earlyCost || slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind == protocol.OpQuota }) {
		return nil
	}
	writes := slices.DeleteFunc(slices.Clone(operations), func(o protocol.Operation) bool { return o.Kind.SetsLifetime() || o.Kind == protocol.OpDeclare })
	if len(writes) == 0 {
		return nil
	}
	o, onlyWrite := writes[len(writes)-1], len(writes) == 1
	target, exists := d.edit.Get(o.Path)
	if !d.cost.enforced && (len(operations) > 1 || !d.addsOneChild(o)) {
		return nil
	}
	depth := tree.MaxDepth
	switch {
	case o.Kind == protocol.OpCreate, o.Kind == protocol.OpAppend && (!exists || target.Kind() == tree.Array):
		depth = len(o.Path) // the new key is unknown, so skip quotas below the parent
		o.Path, target = o.ValuePath(), tree.Item{}
	case o.Kind == protocol.OpSet, o.Kind == protocol.OpPut, o.Kind == protocol.OpInsert && !exists, (o.Kind == protocol.OpUpdate || o.Kind == protocol.OpReplace) && exists:
	default:
		return nil
	}
	whole := o.Value.Size()
	for quota := range d.currentRules().quotas.affected(o.Path) {
		if len(quota.Path) > depth {
			continue
		}
		item, _ := d.edit.Get(quota.Path)
		var least Usage
		if len(quota.Path) >= len(o.Path) {
			least = d.usageWithin(o.Value, quota.Path[len(o.Path):])
		} else {
			least = Usage{Items: uint64(whole.Items), Bytes: uint64(whole.Bytes)}
			if onlyWrite && item.Len() > 0 {
				// Items outside the target are unaffected.
				least.Items += uint64(item.Count() - target.Count())
				least.Bytes += uint64(item.Bytes() - target.Bytes())
				if target.Exists() {
					least.Items--
				} else {
					least.Bytes = uint64(whole.Bytes) // a leaf on the path may be overwritten
				}
			}
		}
		over := violatedQuota(quota, least, UsageOf(item))
		if !d.cost.enforced && (over == nil || over.What != protocol.QuotaFields[0] || len(quota.Path) >= len(o.Path)) {
			return nil // only the item count of the first quota above the target is exact
		}
		if over != nil {
			return over
		}
	}
	return nil
}

// addsOneChild reports whether o would succeed in adding a child to an existing array
// or object.
func (d *Draft) addsOneChild(o protocol.Operation) bool {
	if o.Kind != protocol.OpSet && o.Kind != protocol.OpInsert || len(o.Path) == 0 || protocol.CheckSettings(d.limits(), o, Settings{CommandBytes: d.size, Operations: 1}) != nil {
		return false
	}
	parent, _ := d.edit.Get(o.Path[:len(o.Path)-1])
	_, exists := parent.Child(o.Path[len(o.Path)-1])
	return !exists && parent.Kind() >= tree.Array
}

// usageWithin returns the usage of the part of value at path, without its own key.
func (d *Draft) usageWithin(value tree.Value, path tree.Path) Usage {
	for _, key := range path {
		value, _ = value.Get(key)
	}
	if value.Kind() < tree.Array || d.cost.spend(0) != nil {
		return Usage{}
	}
	size := value.Size()
	d.cost.charge(int64(size.Items) * protocol.CompareCost)
	return Usage{Items: uint64(size.Items - 1), Bytes: uint64(size.Bytes), Children: uint64(value.Len())}
}
