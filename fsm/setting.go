package fsm

import (
	"fmt"

	"example.com/gstate/tree"
)

// Settings are what the cluster as a whole has agreed on. They are kept in a tree
// of their own, so that they are part of a snapshot and are taken back with a
// transaction in no time:
//
//	level       the feature level; none is 0
//	quotas.KEY  {"path", "limits"}: a quota, by the hash of its path
//	chosen      what administrators have chosen, as Settings.Value has it
//
// It is empty at level 0, whose snapshots do not have it.
const (
	settingLevel, settingQuotas, settingChosen = "level", "quotas", "chosen"
	quotaPath, quotaLimits                     = "path", "limits"
)

// rules are what commands ask the settings for, each time.
type rules struct {
	// settings are where they come from.
	settings *tree.Tree
	quotas   *quotaNode
	limits   Settings
}

// agreed returns the rules of the present settings.
func (d *Draft) agreed() rules {
	if d.rules.settings != d.settings {
		d.rules = rules{d.settings, newQuotaNode(quotasIn(d.settings), 0), chosenIn(d.settings)}
	}
	return d.rules
}

// levelIn returns the feature level that settings have.
func levelIn(settings *tree.Tree) Level {
	level, _ := settings.Get(tree.Path{settingLevel})
	return Level(level.Value().Int())
}

// raise takes the state to a feature level, if it is not there yet.
func (b *batch) raise(level Level) {
	if level > b.state.Level {
		b.draft.agree(tree.Path{settingLevel}, tree.IntValue(int64(level)))
		b.state.Level = level
	}
}

// agree writes one setting; null removes it.
func (d *Draft) agree(path tree.Path, value tree.Value) {
	edit := d.settings.Edit()
	err := edit.Delete(path)
	if err == nil && value.Kind() != tree.Null {
		err = edit.Set(path, value)
	}
	if err != nil {
		panic(fmt.Sprintf("settings: %v", err)) // no input can cause it
	}
	d.settings = edit.Tree()
}

// setQuota sets the quota of a path, or removes it.
func (d *Draft) setQuota(o Operation) error {
	key := tree.Path{settingQuotas, itemKey(o.Path)}
	if o.Value.Len() == 0 {
		d.agree(key, tree.NullValue())
	} else {
		list, _ := d.settings.Get(key[:1])
		if _, there := d.settings.Get(key); !there && list.Len() >= MaxQuotas {
			return fmt.Errorf("%w: the cluster already has the maximum of %d quotas", tree.ErrTooLarge, MaxQuotas)
		}
		d.agree(key, tree.ObjectValue(map[string]tree.Value{
			quotaPath:   tree.BytesValue(tree.AppendPath(nil, o.Path)),
			quotaLimits: o.Value,
		}))
	}
	return nil
}
