package revert

import (
	"slices"
	"strings"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

func isPointer(path tree.Path) bool { return strings.HasPrefix(path[len(path)-1], owned.PointerPrefix) }

// noteLetters records the dead letters that a change has removed, unless a later change has decided their fate.
// A queue removes its letters one by one, so any other removal has destroyed them.
func (w *recipeWork) noteLetters(step history.Step, decided pathSet) {
	var written, temporary pathSet
	w.lettersOnlyIn(step.Before, step.After, func(at tree.Path, letter tree.Item, _ tree.Path) {
		if written == nil {
			written, temporary = newPathSet(step.WrittenPaths()), newPathSet(step.AllTemporary())
		}
		switch {
		case decided.has(at):
		case !written.has(at) && !temporary.covers(at):
			w.noteDestroyed(destroyedUnit{path: at, value: letter.Value(), revision: step.Revision})
		case w.isBelow(at[:len(at)-1]): // a revert of the letters' own path undoes a purge
			w.finished = append(w.finished, at)
		}
		decided.add(at)
	})
}

// lettersOnlyIn visits the dead letters that t has below the path and other lacks, unless the revert names their queue.
func (w *recipeWork) lettersOnlyIn(t, other *tree.Tree, visit func(at tree.Path, letter tree.Item, queue tree.Path)) {
	for change := range w.diff(other, t) {
		owned.Letters(change.Path, change.New, func(at tree.Path, letter tree.Item, queue tree.Path) {
			if w.isBelow(at) && !queue.Equal(w.path) {
				visit(slices.Clone(at), letter, queue)
			}
		})
	}
}
