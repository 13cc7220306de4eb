package fsm

import (
	"cmp"
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A client that holds a lease relies on it until it expires, without checking again. If a restore
// removed a lock's entry, the next client would acquire the lock while the holder is still working.
// KindRestoreAt therefore preserves the current leased and ephemeral items, with their creation
// revisions and lifetimes:
//
//	the backup has, at the item's path     result
//	nothing, or another temporary item     the current item
//	the same temporary item                the backup's value, the longer lease
//	a permanent item, or a leaf above it   the backup's item
//
// The last row lets a restore undo a lease that was put on data by mistake.
//
// A claim within a recipe, such as that of a partition, is preserved too. It has no lease of its own,
// but its holder relies on that of its keeper.

// pathSet is a set of paths.
type pathSet map[string]bool

func (s pathSet) add(path tree.Path) { s[string(tree.Internals.AppendPath(nil, path))] = true }

func (s pathSet) has(path tree.Path) bool { return s[string(tree.Internals.AppendPath(nil, path))] }

// covers reports whether the set has path or one of its ancestors.
func (s pathSet) covers(path tree.Path) bool {
	for n := range path {
		if s.has(path[:n+1]) {
			return true
		}
	}
	return false
}

// preserveInto adds the items of s that survive the restore to b, and returns the result together with
// their lifetimes. The returned backup has no lifetime operations for those items.
func (s State) preserveInto(b Backup) (Backup, []portableLifetime) {
	temporary, leases := pathSet{}, map[string]uint64{}
	for _, o := range b.Lives {
		if o.Kind == protocol.OpExpire || o.Kind == protocol.OpKeepWhile || o.Kind == protocol.OpDelete {
			temporary.add(o.Path)
		}
		if o.Kind == protocol.OpExpire {
			leases[itemKey(o.Path)] = uint64(o.Value.Int())
		}
	}
	var held []portableLifetime
	edit, copied, carried := b.Tree.Edit(), pathSet{}, pathSet{}
	for _, h := range s.exportLifetimes() {
		saved, inBackup := b.Tree.Get(h.path)
		switch {
		case copied.covers(h.path): // copied with an ancestor
		case h.orphan, h.remaining == 0 && h.session == 0 && !s.preservesClaim(h), inBackup && !temporary.has(h.path):
			continue
		case inBackup && saved.Created() == h.created:
			if h.remaining > 0 {
				h.remaining = max(h.remaining, leases[itemKey(h.path)])
			}
		default:
			if !s.copyItem(edit, h.path) {
				continue
			}
			copied.add(h.path)
		}
		held = append(held, h)
		carried.add(h.path)
	}
	b.Lives = slices.DeleteFunc(b.Lives, func(o protocol.Operation) bool {
		return o.Kind != protocol.OpQuota && (carried.has(o.Path) || copied.covers(o.Path))
	})
	b.Lives = append(b.Lives, s.carriedDeclarations(b.Tree)...)
	b.Tree = edit.Tree()
	return b, held
}

// preservesClaim reports whether h is the lifetime of a claim that a restore preserves: an item of a live
// recipe whose only rule is its owner.
func (s State) preservesClaim(h portableLifetime) bool {
	if s.Level < protocol.ClaimLevel || len(h.rules) != 1 {
		return false
	}
	if s.Level < protocol.DeclareLevel {
		item, _ := s.Tree.Get(h.path)
		return isClaim(h.path, leafValue(item), h.rules[0].Keeper)
	}
	declaration, _ := s.Declared(h.path)
	return declaration.Class == protocol.ClassLive && h.rules[0].Kind == protocol.OpKeepWhile
}

// exportLifetimes returns the lifetimes of all items, ancestors before their descendants.
func (s State) exportLifetimes() []portableLifetime {
	var list []portableLifetime
	all, _ := s.Lives.Get(atRecords)
	for _, item := range all.Children() {
		if of := decodeLifetime(item); !of.isSession() && s.alive(of) {
			list = append(list, s.exportLifetime(item, of))
		}
	}
	slices.SortStableFunc(list, func(a, b portableLifetime) int { return cmp.Compare(len(a.path), len(b.path)) })
	return list
}

// copyItem copies the item at path to edit. It reports false, and changes nothing, if
// that would overwrite a leaf above the item.
func (s State) copyItem(edit *tree.Edit, path tree.Path) bool {
	for n := range path {
		if above, ok := edit.Get(path[:n]); ok && above.IsLeaf() {
			return false
		}
	}
	item, _ := s.Tree.Get(path)
	if _, exists := edit.Get(path); exists {
		return edit.Replace(path, item.Value()) == nil
	}
	return edit.Set(path, item.Value()) == nil
}

// reapplyLifetimes reapplies the lifetimes of the preserved items. It returns the operations that delete the
// items whose owners did not survive the restore.
func (d *Draft) reapplyLifetimes(held []portableLifetime) (orphans []protocol.Operation) {
	for _, h := range held {
		operations := h.operations()
		if h.session != 0 {
			d.session = h.session
			operations = append(operations, protocol.Operation{Kind: protocol.OpEphemeral, Path: h.path, Value: tree.IntValue(int64(h.sessionTTL))})
		}
		for _, o := range operations {
			if _, err := d.operate(o); err != nil && o.Kind == protocol.OpKeepWhile {
				h.orphan = true
			}
		}
		if h.orphan {
			orphans = append(orphans, protocol.Operation{Kind: protocol.OpDelete, Path: h.path})
		}
	}
	return orphans
}
