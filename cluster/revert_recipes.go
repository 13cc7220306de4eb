package cluster

import (
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/history"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// lostRecipes corrects the past of a revert for the recipes in fsm.Change.Recipes, which only the history
// knows. fsm.State.RevertTarget handles the recipes that exist.
type lostRecipes struct {
	state *fsm.State
	// path and revision are those of the revert.
	path     tree.Path
	revision uint64
	// byPath has the earliest recipe at each path, under the text of that path.
	byPath map[string]lostRecipe
}

type lostRecipe struct {
	Declaration
	// highest is the highest number that a sequence had when it was removed or overwritten.
	highest int64
	// inPast reports that the past item at the path is known to be this recipe.
	inPast bool
}

// note records the recipes of a change. Later changes must come first.
func (l *lostRecipes) note(step history.Step) {
	written := step.Reasons.Has(fsm.ReasonWrite) || step.Reasons.Has(fsm.ReasonTransaction)
	for _, d := range step.Recipes {
		item, exists := step.Before.Get(d.Path)
		if !exists || !d.Path.HasPrefix(l.path) && !l.path.HasPrefix(d.Path) {
			continue
		}
		switch existed := item.Created() <= l.revision; {
		case d.Class == ClassSequence:
			// A later sequence that has expired with its ancestor must not bring that ancestor back.
			if key := d.Path.String(); item.Kind() == tree.Int && (existed || written || step.Reasons.Has(fsm.ReasonRestore)) {
				l.byPath[key] = lostRecipe{Declaration: d, highest: max(l.byPath[key].highest, item.Value().Int())}
			}
		case existed:
			// A lock can adopt an object whose data was removed, so only a past entry proves a live recipe.
			l.byPath[d.Path.String()] = lostRecipe{Declaration: d, inPast: d.Class != ClassLive}
		}
	}
}

// raiseSequences gives each sequence its highest number in past, unless its path has another use.
func (l *lostRecipes) raiseSequences(past *tree.Edit) {
	for _, key := range slices.Sorted(maps.Keys(l.byPath)) {
		r := l.byPath[key]
		if r.Class != ClassSequence || !r.Path.HasPrefix(l.path) {
			continue
		}
		if old, _ := past.Get(r.Path); old.Kind() == tree.Int {
			r.highest = max(r.highest, old.Value().Int())
		} else if !l.vacant(past, r.Declaration) {
			continue
		}
		r.inPast = past.Set(r.Path, tree.IntValue(r.highest)) == nil
		l.byPath[key] = r
	}
}

// vacant reports whether a sequence can be added to past without displacing past data, a current container or
// another recipe.
func (l *lostRecipes) vacant(past *tree.Edit, d Declaration) bool {
	for n := max(len(l.path), 1); n <= len(d.Path); n++ {
		if item, exists := past.Get(d.Path[:n]); exists && item.Kind() != tree.Null && (n == len(d.Path) || item.Kind() != tree.Object) {
			return false
		}
	}
	now, _ := l.state.Tree.Get(d.Path)
	other, declared := l.state.Declared(d.Path)
	return now.Len() == 0 && (!declared || other.Kind == d.Kind && other.Path.Equal(d.Path))
}

// removeRemains removes from past what a recipe had only for the sake of the temporary item at skipped: the rest
// of a live recipe, and the objects that are left empty and no longer exist.
func (l *lostRecipes) removeRemains(past *tree.Edit, skipped tree.Path) {
	r, lost := l.covering(skipped)
	if _, declared := l.state.Declared(skipped); !lost && !declared {
		return
	}
	if lost && r.Class == ClassLive && len(r.Path) > len(l.path) {
		skipped = r.Path
		_ = past.Delete(skipped) // the path is valid
	} else if lost {
		r.inPast = true
		l.byPath[r.Path.String()] = r
	}
	for n := len(skipped) - 1; n >= max(len(l.path), 1); n-- {
		item, _ := past.Get(skipped[:n])
		parent, _ := past.Get(skipped[:n-1])
		now, _ := l.state.Tree.Get(skipped[:n])
		if item.Kind() != tree.Object || item.Len() > 0 || parent.Kind() != tree.Object || now.Exists() && now.Created() <= l.revision {
			return
		}
		_ = past.Delete(skipped[:n])
	}
}

// covering returns the recipe at or above path.
func (l *lostRecipes) covering(path tree.Path) (lostRecipe, bool) {
	for n := len(path); n > 0 && len(l.byPath) > 0; n-- {
		if r, lost := l.byPath[path[:n].String()]; lost && r.Class != ClassSequence {
			return r, true
		}
	}
	return lostRecipe{}, false
}

// returning returns the recipes that target has, and that are no longer declared.
func (l *lostRecipes) returning(target *tree.Tree) (recipes []Declaration) {
	for _, key := range slices.Sorted(maps.Keys(l.byPath)) {
		r := l.byPath[key]
		_, exists := target.Get(r.Path)
		if _, declared := l.state.Declared(r.Path); r.inPast && exists && !declared && r.Path.HasPrefix(l.path) {
			recipes = append(recipes, r.Declaration)
		}
	}
	return recipes
}
