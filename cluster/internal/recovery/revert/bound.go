package revert

import (
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// An item is bound if it has an owner or on-leave operations. The history has neither, so the caller chooses whether a
// removed one comes back, as for a temporary item. Unlike a temporary item, a bound one does not stop a revert that removes it.

// boundRemovedBy returns the bound items that a change has removed. Below protocol.BoundLevel, the history shows only those
// that went with their owner.
func boundRemovedBy(step history.Step) []tree.Path {
	paths := slices.Clip(step.AllBound())
	for _, e := range step.Effects().Expelled {
		if e.Reason == fsm.ReasonKeeper {
			paths = append(paths, e.Path)
		}
	}
	return paths
}

// withoutBound removes from past the bound items that a revert would bring back, unless keep is true. It returns the
// outermost of them.
func (l *lostRecipes) withoutBound(past *tree.Edit, removed map[string]tree.Path, keep bool) (data []tree.Path) {
	for _, at := range slices.SortedFunc(maps.Values(removed), slices.Compare) {
		if l.isOwn(at) || l.state.IsBound(at) { // a new item at the path keeps its own rules
			continue
		}
		if l.path.HasPrefix(at) {
			at = l.path
		}
		_, returns := past.Get(at)
		if returns {
			data = append(data, at)
		}
	}
	data = outermost(data)
	for _, at := range data {
		if !keep {
			_ = past.Delete(at) // the path is valid
		}
	}
	return data
}

// isOwn reports whether gstate itself has bound the item at path, as a part of a recipe or of a CouchDB database.
func (l *lostRecipes) isOwn(path tree.Path) bool {
	isPart := func(d protocol.Declaration) bool {
		return hasParts(d) && len(d.Path) < len(path) && ownsKey(d, path[len(d.Path)])
	}
	for n := range path {
		if isPart(l.seen[path[:n].String()]) {
			return true
		}
	}
	current, _ := l.state.Declared(path)
	return isPart(current) || owned.DatabaseOf(path) != nil
}

// outermost returns the paths that are not below another one, sorted and each once. It reuses the slice.
func outermost(paths []tree.Path) []tree.Path {
	slices.SortFunc(paths, slices.Compare)
	outer := paths[:0]
	for _, path := range paths {
		if len(outer) == 0 || !path.HasPrefix(outer[len(outer)-1]) {
			outer = append(outer, path)
		}
	}
	return outer
}
