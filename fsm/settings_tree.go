package fsm

import (
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The keys of the settings tree. Cluster-wide settings are stored as a tree, so
// that snapshots and transaction rollbacks take constant time:
//
//	level       the feature level; absent at level 0
//	quotas.KEY  {"path", "limits"}: a quota, keyed by quotaKey
//	bases.KEY   {"items", "bytes", "children"}: where a quota's room for coordination starts
//	bases.matches.KEY  the same and "path", for an item that a pattern limits; from level 10
//	chosen      the configured settings, as Settings.Value encodes them
//	cursors.KEY the path of a cursor, keyed by its hash
//	compacted   the revision before which the history is discarded
//	restored    the revision of the last restore, from level 4
//	origin      a hash that identifies the backup of that restore
//	ancestors   the origins of earlier restores, from level 5
//	audit       the audit trail, from level 5; see audit_trail.go
//
// The tree is empty at level 0, whose snapshots omit it.
const (
	settingLevel, settingQuotas, settingConfigured = "level", "quotas", "chosen"
	settingCursors, settingCompacted               = "cursors", "compacted"
	settingQuotaBases, settingRestored             = "bases", "restored"
	settingOrigin, settingAncestors                = "origin", "ancestors"
	settingMatchBases                              = "matches"
	quotaPath, quotaLimits                         = "path", "limits"
)

// rules caches the parsed quotas and limits, which every command consults.
type rules struct {
	// settings is the tree from which they were parsed.
	settings *tree.Tree
	// list is the item of that tree from which the tries were built.
	list     tree.Item
	quotas   *quotaNode
	patterns *patternNode
	limits   Settings
	// manyCursors is the result of manyCursorsIn.
	manyCursors bool
}

// currentRules returns the rules for the current settings, parsing them again if they
// have changed.
func (d *Draft) currentRules() *rules {
	d.rules.update(d.settings)
	return &d.rules
}

// update makes r the rules of a settings tree. It modifies no trie, because states share them.
func (r *rules) update(settings *tree.Tree) {
	if r.settings == settings {
		return
	}
	list, _ := settings.Get(tree.Path{settingQuotas})
	if r.quotas == nil || r.list != list {
		var exact []protocol.PathQuota
		r.patterns = nil
		for _, quota := range quotasIn(settings) {
			if quota.Wildcards == 0 {
				exact = append(exact, quota)
			} else {
				r.patterns = r.patterns.add(quota, 0)
			}
		}
		r.quotas = newQuotaNode(exact, 0)
	}
	r.settings, r.list, r.limits = settings, list, settingsIn(settings)
	r.manyCursors = manyCursorsIn(settings)
}

// limits returns the configured settings. It avoids parsing the quotas, which a transaction may
// change with every operation.
func (d *Draft) limits() Settings {
	if d.rules.settings == d.settings {
		return d.rules.limits
	}
	return settingsIn(d.settings)
}

// levelIn returns the feature level stored in a settings tree.
func levelIn(settings *tree.Tree) protocol.Level {
	level, _ := settings.Get(tree.Path{settingLevel})
	return protocol.Level(level.Value().Int())
}

// raise sets the feature level, unless it is already at least that high.
func (b *batch) raise(level protocol.Level) {
	if level > b.state.Level {
		b.draft.writeSetting(tree.Path{settingLevel}, tree.IntValue(int64(level)))
		if b.state.Level < protocol.RemovalLevel && level >= protocol.RemovalLevel {
			b.draft.requestSweep() // earlier levels leave the records of removed items behind
			// Nodes of earlier releases have applied writes and ignored their keys.
			b.draft.lifetimes.forgetKeysUpTo(b.draft.edit.Revision())
			b.draft.lifetimes.edit.Commit()
		}
		if b.state.Level < protocol.DeclareLevel && level >= protocol.DeclareLevel {
			b.draft.forgetQuotaBases(tree.Path{settingQuotaBases}) // level 4 lets failed tasks fill the room for good
		}
		b.state.Level = level
		b.draft.setLevel(level)
		if level >= protocol.NestingLevel {
			b.draft.endIdle()
			b.draft.lifetimes.edit.Commit()
		}
	}
}

// writeSetting writes a value to the settings tree. Null removes the path.
func (d *Draft) writeSetting(path tree.Path, value tree.Value) {
	// Each write publishes a tree. Its value may hold a long path, which is encoded, hashed and parsed again.
	d.cost.charge(protocol.RecordCost + 2*protocol.ByteCost*int64(value.Size().Bytes))
	edit := d.settings.Edit()
	err := edit.Delete(path)
	if err == nil && value.Kind() != tree.Null {
		err = edit.Set(path, value)
	}
	if err != nil {
		panic(fmt.Sprintf("settings: %v", err)) // unreachable for any input
	}
	d.settings = edit.Tree()
}

// setQuota sets the quota of a path or pattern, or removes it.
func (d *Draft) setQuota(o protocol.Operation) error {
	quota, _ := protocol.QuotaOf(o.Path, o.Value) // validated
	key, removes := quotaKey(o.Path, quota.Wildcards), quota.Quota == Quota{}
	_, exists := d.settings.Get(key)
	list, _ := d.settings.Get(key[:1])
	if !removes && !exists && list.Len() >= MaxQuotas {
		return fmt.Errorf("%w: the cluster already has the maximum of %d quotas", tree.ErrTooLarge, MaxQuotas)
	}
	if exists {
		d.implied.quotas -= parsedQuotaMemory(o.Path)
	}
	limits, _ := d.settings.Get(key.Child(quotaLimits))
	switch {
	case limits.Value().Equal(o.Value):
	case quota.Wildcards == 0:
		d.forgetQuotaBases(matchBaseKey(quota))
		if exists {
			d.forgetQuotaBases(atMatchBases.Child(key[1])) // a pattern may take over, at another usage
		}
	case exists || !removes:
		d.forgetQuotaBases(atMatchBases)
	}
	if removes {
		d.writeSetting(key, tree.NullValue())
		return nil
	}
	d.implied.quotas += parsedQuotaMemory(o.Path)
	d.writeSetting(key, tree.ObjectValue(map[string]tree.Value{
		quotaPath:   tree.BytesValue(tree.Internals.AppendPath(nil, o.Path)),
		quotaLimits: o.Value,
	}))
	return nil
}

// Chosen returns the configured cluster settings. Unset fields are 0.
func (s State) Chosen() Settings { return settingsIn(s.Settings) }

func settingsIn(settings *tree.Tree) Settings {
	configured, _ := settings.Get(tree.Path{settingConfigured})
	if configured.Len() == 0 {
		return Settings{}
	}
	s, _ := protocol.SettingsOf(configured.Value()) // validated when stored
	return s
}

// updateSettings stores the settings that value contains and leaves the others unchanged.
func (d *Draft) updateSettings(value tree.Value) {
	for name, member := range value.Members() {
		if name == protocol.SettingLeaderZones {
			d.setLeaderZones(member)
		} else {
			d.writeSetting(tree.Path{settingConfigured, name}, member)
		}
	}
}

var atLeaderZones = tree.Path{settingConfigured, protocol.SettingLeaderZones}

// setLeaderZones stores a valid list, unless that is the present one.
func (d *Draft) setLeaderZones(list tree.Value) {
	if list.Str() == protocol.NoLeaderZones {
		list = tree.NullValue()
	}
	if stored, _ := d.settings.Get(atLeaderZones); !stored.Value().Equal(list) {
		d.writeSetting(atLeaderZones, list)
	}
}

// LeaderZones returns [Settings].LeaderZones and its version in constant time. The version is 0 without a
// list. Otherwise it is new after each change, even one back to an earlier list.
func (s State) LeaderZones() (list string, version uint64) {
	stored, _ := s.Settings.Get(atLeaderZones)
	return stored.Value().Str(), stored.Created()
}
