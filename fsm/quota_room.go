package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Coordination (coordination.go) may exceed a quota by a fixed room. The room starts at the quota's
// base: its limit, or the usage that it had for another reason, because the quota was lowered, a backup
// was restored or on-leave operations ran. The settings tree records the base when coordination first
// needs the room, since the usage alone does not say how much of the room is taken. The base then
// follows the usage down to the limit.

// quotaRoom is the room in each measure of a quota, besides a sixteenth of its limit. One container
// or one write may have half of it, which is enough for the largest barrier.
var quotaRoom = Usage{Items: 2048, Bytes: 512 << 10, Children: 2048}

// excuse decides whether a write may raise the usage from previous to now, which violates quota. For a
// pattern, the quota has the path of the matching item.
type excuse func(quota protocol.PathQuota, previous, now Usage) bool

// coordinationExcuse returns the excuse of t, or nil if t gets no room. It must be called before t is applied.
func (d *Draft) coordinationExcuse(t protocol.Transaction) excuse {
	c, ok := d.coordination(t)
	if !ok {
		return nil
	}
	var entries Usage
	if c.Container != nil {
		container, _ := d.edit.Get(c.Container)
		entries = UsageOf(container)
	}
	return func(quota protocol.PathQuota, previous, now Usage) bool {
		base, recorded := d.quotaBase(quota)
		updated := base
		for i, limit := range protocol.Measures(Usage(quota.Quota)) {
			if limit == 0 {
				continue
			}
			room, was := protocol.Measures(quotaRoom)[i]+limit/16, protocol.Measures(previous)[i]
			// The base moves in steps, so that most writes leave the settings alone.
			if least := max(limit, was); !recorded || least+room/16 < base[i] {
				updated[i] = least
			}
			usage := protocol.Measures(now)[i]
			crowded := protocol.Measures(entries)[i] >= room/2 || d.level >= protocol.DeclareLevel && usage > max(limit, was)+room/2
			if (usage > max(limit, was) || d.addsSpare()) && (usage > updated[i]+room*uint64(c.Quarters)/4 || crowded) {
				return false
			}
		}
		if updated != base {
			d.setQuotaBase(quota, updated)
		}
		return true
	}
}

// addsSpare reports whether the current write has NeedSpare. Such a write is checked even if it frees as much as
// it adds, or the room of each claim that it releases would turn into permanent items.
func (d *Draft) addsSpare() bool {
	c, _ := coordinationOf(nil, d.declaring)
	return c.Quarters == 1
}

// onLeaveExcuse is the excuse of on-leave operations. It raises a recorded base, so that they do
// not take the room of coordination.
func (d *Draft) onLeaveExcuse(quota protocol.PathQuota, previous, now Usage) bool {
	if violatedQuota((protocol.PathQuota{Quota: quotaForOnLeave(quota.Quota)}), now, previous) != nil {
		return false
	}
	base, recorded := d.quotaBase(quota)
	if recorded {
		for i, usage := range protocol.Measures(now) {
			if was := protocol.Measures(previous)[i]; usage > was && base[i] > 0 {
				base[i] = max(base[i], min(usage, base[i]+usage-was))
			}
		}
		d.setQuotaBase(quota, base)
	}
	return true
}

// atMatchBases is the place in the settings tree of the bases of items that patterns limit.
var atMatchBases = tree.Path{settingQuotaBases, settingMatchBases}

// matchBaseKey returns the place of the base of q, whose path is that of an item.
func matchBaseKey(q protocol.PathQuota) tree.Path {
	if q.Wildcards != 0 {
		return atMatchBases.Child(itemKey(q.Path))
	}
	return tree.Path{settingQuotaBases, itemKey(q.Path)}
}

// quotaBase returns the base of a quota, in the order of QuotaFields.
func (d *Draft) quotaBase(quota protocol.PathQuota) (base [3]uint64, recorded bool) {
	item, recorded := d.settings.Get(matchBaseKey(quota))
	for i, name := range protocol.QuotaFields {
		field, _ := item.Child(name)
		base[i] = uint64(field.Value().Int())
	}
	return base, recorded
}

func (d *Draft) setQuotaBase(quota protocol.PathQuota, base [3]uint64) {
	key, fields := matchBaseKey(quota), protocol.LimitValues(Quota{Items: base[0], Bytes: base[1], Children: base[2]})
	if quota.Wildcards != 0 {
		fields[quotaPath] = tree.BytesValue(tree.Internals.AppendPath(nil, quota.Path))
		// One change can record many bases, so each pays for checking two others. The keys are hashes.
		bases, _ := d.settings.Get(atMatchBases)
		position := uint64(bases.Position(key[len(key)-1]))
		d.freeMatchBase(position)
		d.freeMatchBase(position + 1)
	}
	d.writeSetting(key, tree.ObjectValue(fields))
}

// freeMatchBase removes one base of a pattern's match if its item is gone. position wraps around. Each change checks
// one base, so that a removal of any number of items costs nothing. A new item at that path may find the old
// base, which coordinationExcuse lowers to the new item's usage as it does after any removal.
func (d *Draft) freeMatchBase(position uint64) {
	bases, _ := d.settings.Get(atMatchBases)
	if bases.Len() == 0 {
		return
	}
	for key, base := range bases.ChildrenFrom(int(position % uint64(bases.Len()))) {
		encoded, _ := base.Child(quotaPath)
		path, _, _ := tree.Internals.ConsumePath(encoded.Value().Bytes()) // written by setQuotaBase
		d.cost.charge(protocol.CheckCost + pathCost(path))
		_, exists := d.edit.Get(path)
		if !exists {
			d.writeSetting(atMatchBases.Child(key), tree.NullValue())
		}
		return
	}
}

// forgetQuotaBases removes the recorded bases at or below key in the settings tree.
func (d *Draft) forgetQuotaBases(key tree.Path) {
	if _, recorded := d.settings.Get(key); recorded {
		d.writeSetting(key, tree.NullValue())
	}
}
