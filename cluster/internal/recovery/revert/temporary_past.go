package revert

import (
	"fmt"
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// removedItem is a temporary item of the past that a later change has removed.
type removedItem struct {
	path tree.Path
	// ephemeral reports that it was removed with a node's session. The history does not tell an ephemeral
	// item from a leased one if a write has removed it.
	ephemeral bool
	// indirect reports that it was removed with its owner or with its last child.
	indirect bool
}

// removals holds the reasons for the automatic removals of one change, under the text of their paths.
type removals map[string]fsm.Reason

func removalsOf(step history.Step) removals {
	reasons := make(removals, len(step.Effects().Expelled))
	for _, e := range step.Effects().Expelled {
		reasons[e.Path.String()] = e.Reason
	}
	return reasons
}

// describe says how step has removed the item at path, whose text is key.
func (r removals) describe(step history.Step, key string, path tree.Path) removedItem {
	item := removedItem{path: path, ephemeral: r[key] == fsm.ReasonSession, indirect: r[key] == fsm.ReasonKeeper}
	if item.indirect && step.Reasons.With(fsm.ReasonKeeper) == fsm.Reasons(0).With(fsm.ReasonSession).With(fsm.ReasonKeeper) {
		// The dependent of an ephemeral item is ephemeral too. A container that it has emptied may have had data.
		old, _ := step.Before.Get(path)
		item.ephemeral = true
		for child := range old.Children() {
			item.ephemeral = item.ephemeral && r[path.Child(child).String()] == 0
		}
	}
	return item
}

// withoutTemporary returns the past without the removed items, and the number that it has left out. data lists
// the outermost of them that are the user's data, for which the caller must choose. With keep, those stay.
func (l *lostRecipes) withoutTemporary(original *tree.Tree, removed map[string]removedItem, keep bool) (past *tree.Edit, skipped int, data []tree.Path) {
	items := slices.SortedFunc(maps.Values(removed), func(a, b removedItem) int { return slices.Compare(a.path, b.path) }) // parents first
	past, skipped = l.without(original, items, l.isExempt)
	for _, item := range slices.Backward(items) {
		rest, _ := past.Get(item.path)
		if item.indirect && rest.Kind() == tree.Object && rest.Len() == 0 {
			_ = past.Delete(item.path) // the path is valid
		}
	}
	for _, item := range items {
		_, remains := past.Get(item.path)
		if remains && !l.isExempt(item) && (len(data) == 0 || !item.path.HasPrefix(data[len(data)-1])) {
			data = append(data, item.path)
		}
	}
	if !keep {
		past, skipped = l.without(original, items, func(removedItem) bool { return true })
	}
	return past, skipped, data
}

// without returns the past without the selected items, and their number.
func (l *lostRecipes) without(original *tree.Tree, items []removedItem, selected func(removedItem) bool) (*tree.Edit, int) {
	past := original.Edit()
	l.raiseSequences(past)
	var skipped []tree.Path
	for _, item := range items {
		if selected(item) && l.skip(past, item.path) {
			skipped = append(skipped, item.path)
		}
	}
	for _, at := range skipped {
		l.removeRemains(past, at)
	}
	return past, len(skipped)
}

// isExempt reports whether an item describes a running process, so that no revert brings it back.
func (l *lostRecipes) isExempt(item removedItem) bool {
	ephemeralNow, _ := l.state.Owners(item.path)
	if item.ephemeral || ephemeralNow {
		return true
	}
	owns := func(d protocol.Declaration) bool {
		return len(d.Path) == len(item.path) || !owned.HasParts(d.Kind) || owned.IsPart(d.Kind, item.path[len(d.Path)])
	}
	for n := len(item.path); n > 0; n-- {
		former, found := l.seen[item.path[:n].String()]
		if found && owns(former) {
			return true
		}
	}
	current, found := l.state.Declared(item.path)
	return found && owns(current)
}

// Undecided returns the error of a revert whose caller has not said what happens to the items in
// Plan.Temporary, which must not be empty. advice says how to do that.
func Undecided(temporary []tree.Path, advice string) error {
	items := temporary[0].String() + " had a TTL, an owner or on-leave operations, and has"
	if len(temporary) > 1 {
		items = fmt.Sprintf("%d items, such as %v, had a TTL, an owner or on-leave operations, and have", len(temporary), temporary[0])
	}
	return fmt.Errorf("%w: %s been removed since: %s", protocol.ErrWrongKind, items, advice)
}
