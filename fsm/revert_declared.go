package fsm

import (
	"cmp"
	"fmt"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A revert undoes data, and not the work of the recipes that are stored beside it:
//
//	class      the revert names an ancestor            the revert names the path, or one below
//	live       the rules for temporary items           the rules for temporary items
//	progress   the current items, and those that a     the past items
//	           write has destroyed
//	sequence   the higher number                       the higher number
//
// Package cluster applies the rule for progress with State.Keep, because it knows which items a recipe owns.

// keepSequences raises the sequences at or below path in edit, which has the past. It returns those whose
// past it has changed, and an error if one has displaced past data.
func (s State) keepSequences(edit *tree.Edit, path tree.Path) (kept []Declaration, obstacle error) {
	for d := range s.Declarations(DeclarationFilter{Prefix: path}) {
		if d.Class != protocol.ClassSequence {
			continue
		}
		old, _ := edit.Get(d.Path)
		now, _ := s.Tree.Get(d.Path)
		if differ(old, now) && (old.Kind() != tree.Int || old.Value().Int() < now.Value().Int()) {
			kept, obstacle = append(kept, d), cmp.Or(obstacle, s.Keep(edit, d, d.Path))
		}
	}
	return kept, obstacle
}

// Keep merges the item that s has at path, which belongs to the recipe d, into edit, which has the target of a revert.
// It returns an error that wraps [protocol.ErrWrongKind] if that has displaced other data.
func (s State) Keep(edit *tree.Edit, d Declaration, path tree.Path) (obstacle error) {
	old, _ := edit.Get(path)
	now, _ := s.Tree.Get(path)
	if old.Kind() == tree.Object && now.Kind() == tree.Object {
		return edit.Set(path, now.Value())
	}
	own := old.Created() == now.Created() || !hasLeaves(old) || old.Kind() == now.Kind() || d.Class == protocol.ClassSequence && old.Kind() == tree.Int
	if displaced := s.displacedBy(edit.Get, path); displaced != nil && (len(displaced) < len(path) || !own) {
		obstacle = fmt.Errorf("%w: the past value of %v cannot exist together with the recipe of kind %q at %v; wait until that is gone, remove it, or revert other paths",
			protocol.ErrWrongKind, displaced, d.Kind, d.Path)
	}
	return cmp.Or(obstacle, s.copyWithAncestors(edit, path))
}

func differ(a, b tree.Item) bool {
	for range tree.DiffValues(a, b, nil) {
		return true
	}
	return false
}

// hasLeaves reports whether item is or contains a leaf other than null. The containers of a recipe whose
// entries are gone do not.
func hasLeaves(item tree.Item) bool {
	for _, child := range item.Children() {
		if hasLeaves(child) {
			return true
		}
	}
	return item.IsLeaf() && item.Kind() != tree.Null
}
