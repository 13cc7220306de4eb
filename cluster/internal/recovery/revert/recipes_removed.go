package revert

import (
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// lostRecipes corrects the past of a revert for the recipes in fsm.Effects.Recipes, which only the history
// knows. fsm.State.RevertTarget and recipeWork handle the recipes that exist.
type lostRecipes struct {
	recipeWork
	// seen has the latest recipe at each path. It may be about to return.
	seen map[string]protocol.Declaration
	// byPath has the earliest recipe at each path, under the text of that path.
	byPath map[string]lostRecipe
}

type lostRecipe struct {
	protocol.Declaration
	// highest is the highest number that a sequence had when it was removed or overwritten.
	highest int64
	// inPast reports that the past item at the path is known to be this recipe.
	inPast bool
	// drained reports that the recipe had nothing but its own items when a write removed it.
	drained bool
}

// note records the recipes of a change. Later changes must come first.
func (l *lostRecipes) note(step history.Step) {
	if step.Reasons.Has(fsm.ReasonRestore) {
		l.noteRestored(step, slices.AppendSeq(slices.Collect(maps.Values(l.seen)), l.state.Declarations(fsm.DeclarationFilter{Prefix: l.path})))
	}
	l.recipeWork.note(step)
	l.noteRescued(step)
	written := step.Reasons.Has(fsm.ReasonWrite) || step.Reasons.Has(fsm.ReasonTransaction)
	for _, d := range step.Effects().Recipes {
		item, exists := step.Before.Get(d.Path)
		if !exists || !d.Path.HasPrefix(l.path) && !l.path.HasPrefix(d.Path) {
			continue
		}
		if _, later := l.seen[d.Path.String()]; !later {
			l.seen[d.Path.String()] = d
		}
		switch existed := item.Created() <= l.revision; {
		case d.Class == protocol.ClassSequence:
			// A later sequence that has expired with its ancestor must not bring that ancestor back.
			if key := d.Path.String(); item.Kind() == tree.Int && (existed || written || step.Reasons.Has(fsm.ReasonRestore)) {
				l.byPath[key] = lostRecipe{Declaration: d, highest: max(l.byPath[key].highest, item.Value().Int())}
			}
		case existed:
			// A live recipe does not come back, because its entries do not.
			l.byPath[d.Path.String()] = lostRecipe{Declaration: d, inPast: d.Class != protocol.ClassLive,
				drained: d.Class == protocol.ClassProgress && written && len(partsOf(d, item)) == item.Len()}
		}
	}
}

// emptiesRecipe reports whether a change has removed the last items of a recipe at path that records progress.
// Such a change lists the path as temporary, although it had no lease.
func emptiesRecipe(step history.Step, path tree.Path) bool {
	return (step.Reasons.Has(fsm.ReasonWrite) || step.Reasons.Has(fsm.ReasonTransaction)) &&
		slices.ContainsFunc(step.Effects().Recipes, func(d protocol.Declaration) bool { return d.Class == protocol.ClassProgress && d.Path.Equal(path) }) &&
		slices.ContainsFunc(step.WrittenPaths(), func(at tree.Path) bool { return len(at) > len(path) && at.HasPrefix(path) })
}

// raiseSequences gives each sequence its highest number in past, unless its path has another use.
func (l *lostRecipes) raiseSequences(past *tree.Edit) {
	for _, key := range slices.Sorted(maps.Keys(l.byPath)) {
		r := l.byPath[key]
		if r.Class != protocol.ClassSequence || !r.Path.HasPrefix(l.path) {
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
func (l *lostRecipes) vacant(past *tree.Edit, d protocol.Declaration) bool {
	for n := max(len(l.path), 1); n <= len(d.Path); n++ {
		if item, exists := past.Get(d.Path[:n]); exists && item.Kind() != tree.Null && (n == len(d.Path) || item.Kind() != tree.Object) {
			return false
		}
	}
	now, _ := l.state.Tree.Get(d.Path)
	other, declared := l.state.Declared(d.Path)
	return now.Len() == 0 && (!declared || other.Kind == d.Kind || !other.Path.Equal(d.Path))
}

// skip removes the temporary item at path from past, and reports whether it was there. Of a recipe that has
// finished its work, it removes only the recipe's own items.
func (l *lostRecipes) skip(past *tree.Edit, path tree.Path) bool {
	r := l.byPath[path.String()]
	item, _ := past.Get(path)
	parts := partsOf(r.Declaration, item)
	if !r.drained || len(parts) == item.Len() {
		return past.Remove(path) == nil
	}
	for _, at := range parts {
		_ = past.Delete(at) // the path is valid
	}
	return len(parts) > 0
}

// removeRemains removes from past what a recipe had only for the sake of the temporary item at skipped: the rest
// of a live recipe, and the objects that are left empty and no longer exist.
func (l *lostRecipes) removeRemains(past *tree.Edit, skipped tree.Path) {
	r, lost := l.covering(skipped)
	if _, declared := l.state.Declared(skipped); !lost && !declared {
		return
	}
	l.removeEmptyAbove(past, skipped)
	if lost && r.Class == protocol.ClassLive && len(r.Path) > len(l.path) {
		item, _ := past.Get(r.Path)
		for _, at := range partsOf(r.Declaration, item) {
			_ = past.Delete(at) // the path is valid
			l.removeEmptyAbove(past, at)
		}
	}
}

// covering returns the recipe at or above path.
func (l *lostRecipes) covering(path tree.Path) (lostRecipe, bool) {
	for n := len(path); n > 0 && len(l.byPath) > 0; n-- {
		if r, lost := l.byPath[path[:n].String()]; lost && r.Class != protocol.ClassSequence {
			return r, true
		}
	}
	return lostRecipe{}, false
}

// returning returns the recipes that target has, and that are no longer declared.
func (l *lostRecipes) returning(target *tree.Tree) (recipes []protocol.Declaration) {
	for _, key := range slices.Sorted(maps.Keys(l.byPath)) {
		r := l.byPath[key]
		item, exists := target.Get(r.Path)
		exists = exists && (r.Class != protocol.ClassProgress || len(partsOf(r.Declaration, item)) > 0)
		if now, _ := l.state.Declared(r.Path); r.inPast && exists && !now.Path.Equal(r.Path) && r.Path.HasPrefix(l.path) {
			recipes = append(recipes, r.Declaration)
		}
	}
	return recipes
}
