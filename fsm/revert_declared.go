package fsm

import (
	"cmp"
	"fmt"

	"example.com/gstate/tree"
)

// A revert undoes data, and not the work of the recipes that are stored beside it:
//
//	class      the revert names an ancestor            the revert names the path, or one below
//	live       the current items                       the rules for temporary items
//	progress   the current items, and those of an      the past items
//	           earlier recipe that a write removed
//	sequence   the higher number                       the higher number

// keepDeclared writes the recipes at or below path to edit, which has the past. It returns those whose
// past it has changed, and an error if a recipe has displaced past data.
func (s State) keepDeclared(edit *tree.Edit, path tree.Path) (kept []Declaration, obstacle error) {
	past := edit.Tree()
	for d := range s.Declarations(DeclarationFilter{Prefix: path}) {
		if d.Class == ClassData || d.Class != ClassSequence && len(d.Path) == len(path) {
			continue
		}
		old, _ := past.Get(d.Path)
		now, _ := s.Tree.Get(d.Path)
		same := old.Created() == now.Created()
		switch {
		case !differ(old, now), d.Class == ClassLive && !hasLeaves(now):
			continue
		case d.Class == ClassSequence && old.Kind() == tree.Int && old.Value().Int() >= now.Value().Int():
			continue
		case d.Class == ClassProgress && !same && old.Kind() == tree.Object:
			obstacle = cmp.Or(obstacle, edit.Set(d.Path, now.Value()))
		default:
			displaced := s.displacedBy(past, d.Path)
			own := same || !hasLeaves(old) || d.Class == ClassSequence && old.Kind() == tree.Int
			if displaced != nil && (len(displaced) < len(d.Path) || !own) && obstacle == nil {
				obstacle = fmt.Errorf("%w: the past value of %v cannot exist together with the recipe of kind %q at %v; wait until that is gone, remove it, or revert other paths",
					ErrWrongKind, displaced, d.Kind, d.Path)
			}
			obstacle = cmp.Or(obstacle, s.copyWithAncestors(edit, d.Path))
		}
		kept = append(kept, d)
	}
	return kept, obstacle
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
