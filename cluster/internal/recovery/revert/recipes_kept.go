package revert

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// recipeWork keeps the work of the recipes below a reverted path. Their own items do not come from the past. They are
// the current ones, and those that a write has destroyed since, as they were just before that write.
// Tasks that exist only because of a restore since then are left out.
type recipeWork struct {
	state *fsm.State
	// path and revision are those of the revert.
	path     tree.Path
	revision uint64
	// former lists the removed recipes that existed at the revision.
	former []protocol.Declaration
	// destroyed has the last loss of each task or other unit, under the text of its path.
	destroyed map[string]destroyedUnit
	// restored has the units that a restore has added to a queue, unless an earlier change had removed them.
	restored map[unitID]restoredUnit
	// finished lists the dead letters outside their queues that were retried or purged.
	finished []tree.Path
	// lettersLost reports that such letters may have been removed.
	lettersLost bool
	// lostPointer has the queues whose pointers were removed with those letters.
	lostPointer pathSet
}

type destroyedUnit struct {
	path     tree.Path
	value    tree.Value
	revision uint64
	// recipe is zero for a dead letter outside its queue.
	recipe protocol.Declaration
}

// hasParts reports whether d has the fixed keys of a built-in recipe. With another class, it is a user's recipe of the same name.
func hasParts(d protocol.Declaration) bool {
	return owned.HasParts(d.Kind) && owned.RecordsProgress(d.Kind) == (d.Class == protocol.ClassProgress)
}

// ownsKey reports whether a child belongs to a recipe even if it is permanent. A user's recipe that records progress
// owns all its children, because nothing says otherwise.
func ownsKey(d protocol.Declaration, key string) bool {
	if hasParts(d) {
		return (d.Class == protocol.ClassProgress || d.Class == protocol.ClassLive) && owned.IsPart(d.Kind, key)
	}
	return d.Class == protocol.ClassProgress
}

// partsOf returns the paths of what d owns in item, which is at its path.
func partsOf(d protocol.Declaration, item tree.Item) (parts []tree.Path) {
	if !hasParts(d) {
		if d.Class == protocol.ClassProgress && item.Exists() {
			return []tree.Path{d.Path}
		}
		return nil
	}
	for key := range item.Children() {
		if ownsKey(d, key) {
			parts = append(parts, d.Path.Child(key))
		}
	}
	return parts
}

func (w *recipeWork) isBelow(path tree.Path) bool {
	return len(path) > len(w.path) && path.HasPrefix(w.path)
}

// note records the work that a change has destroyed. Later changes must come first.
func (w *recipeWork) note(step history.Step) {
	for _, e := range step.Effects().Expelled {
		if isPointer(e.Path) {
			w.lettersLost = true
			w.lostPointer.add(e.Path[:len(e.Path)-1])
		}
	}
	var temporary pathSet
	for _, d := range step.Effects().Recipes {
		item, exists := step.Before.Get(d.Path)
		if !exists || d.Class != protocol.ClassProgress || !w.isBelow(d.Path) {
			continue
		}
		if item.Created() <= w.revision {
			w.former = append(w.former, d)
		}
		if temporary == nil {
			temporary = newPathSet(step.AllTemporary())
		}
		if temporary.covers(d.Path) { // it has finished its work, or has expired
			continue
		}
		for _, part := range partsOf(d, item) {
			w.lettersLost = w.lettersLost || isPointer(part)
			depth := len(part) + tree.MaxDepth // the units of a user's recipe are its leaves
			if hasParts(d) {
				depth = len(part) + owned.UnitDepth(d.Kind, part[len(part)-1])
			}
			root, _ := step.Before.Get(part)
			owned.Walk(part, root, func(at tree.Path, unit tree.Item) bool {
				if temporary.has(at) {
					return false
				} else if len(at) < depth && unit.Kind() == tree.Object {
					return true
				}
				if _, remains := step.After.Get(at); !remains {
					w.noteDestroyed(destroyedUnit{at, unit.Value(), step.Revision, d})
				}
				return false
			})
		}
	}
}

func (w *recipeWork) noteDestroyed(unit destroyedUnit) {
	w.notePending(unit)
	if key := unit.path.String(); unit.revision > w.destroyed[key].revision {
		w.destroyed[key] = unit
	}
}

// trace reads the history again, if that is needed, for the fate of dead letters, and to forget the units
// that have already come back once. Those may have been finished since.
func (w *recipeWork) trace(ctx context.Context, session *history.Session, past *tree.Tree) error {
	w.lettersOnlyIn(past, w.state.Tree, func(tree.Path, tree.Item, tree.Path) { w.lettersLost = true })
	last := w.state.Tree.Revision()
	after := last
	for _, unit := range w.destroyed {
		after = min(after, unit.revision)
	}
	if w.lettersLost {
		after = w.revision
	}
	decided := pathSet{}
	return session.Backward(ctx, after, last, history.Scope{w.path}, func(step history.Step) bool {
		if w.lettersLost {
			w.noteLetters(step, decided)
		}
		for change := range w.diff(step.Before, step.After) {
			owned.Walk(change.Path, change.New, func(at tree.Path, _ tree.Item) bool {
				if key := at.String(); w.destroyed[key].revision < step.Revision {
					w.noteReturned(w.destroyed[key])
					delete(w.destroyed, key)
				}
				return len(w.destroyed) > 0
			})
		}
		return true
	})
}

func (w *recipeWork) diff(from, to *tree.Tree) func(func(tree.Change) bool) {
	old, _ := from.Get(w.path)
	next, _ := to.Get(w.path)
	return tree.DiffValues(old, next, w.path)
}

// replacePast removes the recipes' own items from past, and adds the destroyed ones. It returns the recipes of those.
func (w *recipeWork) replacePast(past *tree.Edit) (revived []protocol.Declaration) {
	recipes, outdated := w.former, w.finished
	for d := range w.state.Declarations(fsm.DeclarationFilter{Prefix: w.path}) {
		// An item that was overwritten with a leaf has no work left to keep.
		if now, _ := w.state.Tree.Get(d.Path); w.isBelow(d.Path) && now.Created() <= w.revision && !(now.IsLeaf() && hasParts(d)) {
			recipes = append(recipes, d)
		}
	}
	for _, d := range recipes {
		old, _ := past.Get(d.Path)
		outdated = append(outdated, partsOf(d, old)...)
	}
	for _, at := range outdated {
		if past.Remove(at) == nil {
			w.removeEmptyAbove(past, at)
		}
	}
	for _, key := range slices.Sorted(maps.Keys(w.destroyed)) {
		unit := w.destroyed[key]
		if !w.isRestored(unit.recipe, unit.path) && w.hasPlaceFor(past, unit.path) && past.Set(unit.path, unit.value) == nil && unit.recipe.Kind != "" {
			revived = append(revived, unit.recipe)
		}
	}
	return revived
}

// hasPlaceFor reports whether an item can be added to past without displacing data.
func (w *recipeWork) hasPlaceFor(past *tree.Edit, path tree.Path) bool {
	for n := max(len(w.path), 1); n <= len(path); n++ {
		if item, exists := past.Get(path[:n]); exists && item.Kind() != tree.Null && (n == len(path) || item.IsLeaf()) {
			return false
		}
	}
	return true
}

// removeEmptyAbove removes the ancestors of a removed item that are left empty in past, and no longer exist.
func (w *recipeWork) removeEmptyAbove(past *tree.Edit, removed tree.Path) {
	for n := len(removed) - 1; n >= max(len(w.path), 1); n-- {
		item, _ := past.Get(removed[:n])
		parent, _ := past.Get(removed[:n-1])
		now, _ := w.state.Tree.Get(removed[:n])
		if item.Kind() != tree.Object || item.Len() > 0 || parent.Kind() != tree.Object || now.Exists() && now.Created() <= w.revision {
			return
		}
		_ = past.Delete(removed[:n]) // the path is valid
	}
}

// keepCurrent adds the current items of the recipes to target, and lists those that differ from past in its Kept.
func (w *recipeWork) keepCurrent(target *fsm.RevertTarget, past *tree.Tree) {
	edit, state := target.Tree.Edit(), *w.state
	state.Tree = w.withoutRestored()
	changed := func(at tree.Path) bool {
		old, _ := past.Get(at)
		now, _ := state.Tree.Get(at)
		for range tree.DiffValues(old, now, nil) {
			return true
		}
		return false
	}
	for d := range w.state.Declarations(fsm.DeclarationFilter{Prefix: w.path}) {
		if !w.isBelow(d.Path) {
			continue
		}
		old, _ := past.Get(d.Path)
		now, _ := state.Tree.Get(d.Path)
		parts := partsOf(d, now)
		for _, at := range parts {
			target.Obstacle = cmp.Or(target.Obstacle, state.Keep(edit, d, at))
		}
		if d.Class == protocol.ClassLive {
			parts = append(parts, w.state.Temporary(d.Path)...)
		}
		if slices.ContainsFunc(append(parts, partsOf(d, old)...), changed) {
			target.Kept = append(target.Kept, d)
		}
	}
	w.lettersOnlyIn(w.state.Tree, edit.Tree(), func(at tree.Path, _ tree.Item, queue tree.Path) {
		d := queueAt(queue)
		if target.Obstacle = cmp.Or(target.Obstacle, w.state.Keep(edit, d, at)); w.isBelow(queue) {
			target.Kept = append(target.Kept, d)
		}
	})
	slices.SortFunc(target.Kept, owned.CompareDeclarations)
	target.Tree, target.Kept = edit.Tree(), slices.CompactFunc(target.Kept, func(a, b protocol.Declaration) bool { return owned.CompareDeclarations(a, b) == 0 })
}
