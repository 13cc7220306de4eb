package fsm

import (
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The history of changes is not replicated state: each node stores its own. Only the
// instructions that all nodes must follow are replicated, in the settings tree.

// OutlineLevel is the feature level from which the history keeps the paths of a change that is too large for it.
// It does not affect the state, but members of earlier releases could not read such a history.
const OutlineLevel protocol.Level = 6

// Cursor is an item that holds the revision up to which a consumer has processed the changes.
// Nodes try to retain the history after that revision. [protocol.OpHoldHistory] registers a cursor,
// and it has no effect while the item is missing or is not a revision of the tree.
type Cursor struct {
	// Path is the path of the item.
	Path tree.Path
	// Revision is the item's value.
	Revision uint64
}

// Cursors returns the cursors that are in effect, in no particular order.
func (s State) Cursors() []Cursor {
	var cursors []Cursor
	list, _ := s.Settings.Get(tree.Path{settingCursors})
	for _, registered := range list.Children() {
		path := cursorPath(registered)
		item, _ := s.Tree.Get(path)
		if item.Kind() == tree.Int && uint64(item.Value().Int()) <= s.Tree.Revision() {
			cursors = append(cursors, Cursor{path, uint64(item.Value().Int())})
		}
	}
	return cursors
}

func cursorPath(registered tree.Item) tree.Path {
	path, _, _ := tree.Internals.ConsumePath(registered.Value().Bytes()) // validated when stored
	return path
}

// Compacted returns the highest revision of any [protocol.OpCompactHistory], or 0. Nodes do not serve
// earlier revisions.
func (s State) Compacted() uint64 { return compactedIn(s.Settings) }

// Restored returns the revision of the last restore from feature level 4 on, or 0.
func (s State) Restored() uint64 { return restoredIn(s.Settings) }

func restoredIn(settings *tree.Tree) uint64 {
	restored, _ := settings.Get(tree.Path{settingRestored})
	return uint64(restored.Value().Int())
}

func compactedIn(settings *tree.Tree) uint64 {
	compacted, _ := settings.Get(tree.Path{settingCompacted})
	return uint64(compacted.Value().Int())
}

// holdHistory registers a cursor.
func (d *Draft) holdHistory(path tree.Path) error {
	if _, exists := d.edit.Get(path); !exists {
		return tree.ErrNotFound
	}
	key := tree.Path{settingCursors, itemKey(path)}
	list, _ := d.settings.Get(key[:1])
	if _, registered := list.Child(key[1]); !registered && list.Len() >= MaxCursors {
		if err := d.cost.spend(MaxCursors*protocol.ItemCost + int64(list.Bytes())); err != nil {
			return err
		}
		if !d.dropMissingCursors() {
			return fmt.Errorf("%w: no room for another cursor", tree.ErrTooLarge)
		}
	}
	d.writeSetting(key, tree.BytesValue(tree.Internals.AppendPath(nil, path)))
	return nil
}

// keptCursorBytes is the size of the list of cursors up to which a registration outlasts its item.
// In a larger list, removing the item must free the memory of the registration too.
const keptCursorBytes = 64 << 10

// manyCursors reports whether the list of cursors exceeds keptCursorBytes.
func (d *Draft) manyCursors() bool {
	if d.rules.settings == d.settings {
		return d.rules.manyCursors
	}
	return manyCursorsIn(d.settings)
}

func manyCursorsIn(settings *tree.Tree) bool {
	list, _ := settings.Get(tree.Path{settingCursors})
	return list.Bytes() > keptCursorBytes
}

// dropMissingCursors drops the cursors whose items are gone, and reports whether there were any.
func (d *Draft) dropMissingCursors() bool {
	list, _ := d.settings.Get(tree.Path{settingCursors})
	edit := d.settings.Edit()
	for key, registered := range list.Children() {
		if _, exists := d.edit.Get(cursorPath(registered)); !exists {
			d.lifetimes.must(edit.Remove(tree.Path{settingCursors, key}))
		}
	}
	_, dropped := edit.Commit()
	d.settings = edit.Tree()
	return dropped
}

func (d *Draft) compactHistory(revision uint64) error {
	if revision > d.edit.Revision() {
		return fmt.Errorf("%w: revision %d is in the future", tree.ErrInvalid, revision)
	}
	if revision > compactedIn(d.settings) {
		d.writeSetting(tree.Path{settingCompacted}, tree.IntValue(int64(revision)))
	}
	return nil
}
