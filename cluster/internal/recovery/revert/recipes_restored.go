package revert

import (
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A restore brings back the tasks that have finished since its backup. They are not new work, so a revert
// that undoes the restore removes them. A restore also rescues tasks that were purged or canceled by mistake, and a repeated
// task is better than a lost one. A task therefore stays if its queue had it between the revert's revision and the restore.

// unitID identifies a unit of a queue. part is empty for a task, which keeps its key when it moves between parts.
type unitID struct{ queue, part, key string }

// restoredUnit says where and when a restore has added a unit.
type restoredUnit struct {
	path     tree.Path
	revision uint64
	// moved reports that the queue had the task at another path, to which the revert returns it.
	moved bool
	// unique is the unique key of a task, or "".
	unique string
}

// restoredParts has the parts from which a revert removes restored units, and whether those units are tasks.
var restoredParts = map[string]bool{
	queuelayout.Tasks: true, queuelayout.Delayed: true, queuelayout.SequenceTasks: true, queuelayout.Dead: true,
	queuelayout.Unique: false, queuelayout.Times: false,
}

func isQueue(d protocol.Declaration) bool { return d.Kind == queuelayout.Kind && hasParts(d) }

// idOf identifies the unit at a path below the recipe d. The result is zero unless d is a queue.
func idOf(d protocol.Declaration, at tree.Path) unitID {
	if !isQueue(d) {
		return unitID{}
	}
	id := unitID{d.Path.String(), at[len(d.Path)], at[len(at)-1]}
	if restoredParts[id.part] {
		id.part = ""
	}
	return id
}

// visitUnits visits the units that t has in the restoredParts of d, if d is a queue below the reverted path.
func (w *recipeWork) visitUnits(t *tree.Tree, d protocol.Declaration, visit func(at tree.Path)) {
	if !isQueue(d) || !w.isBelow(d.Path) {
		return
	}
	for key := range restoredParts {
		part := d.Path.Child(key)
		root, _ := t.Get(part)
		owned.Walk(part, root, func(at tree.Path, _ tree.Item) bool {
			if len(at) < len(part)+owned.UnitDepth(d.Kind, key) {
				return true
			}
			visit(at)
			return false
		})
	}
}

// noteRestored records the units that a restore has added to the given recipes. Later changes must come first.
func (w *recipeWork) noteRestored(step history.Step, recipes []protocol.Declaration) {
	for _, d := range recipes {
		w.visitUnits(step.After, d, func(at tree.Path) {
			if _, existed := step.Before.Get(at); !existed {
				unique, _ := step.After.Get(at.Child(queuelayout.FieldUnique))
				w.restored[idOf(d, at)] = restoredUnit{path: at, revision: step.Revision, unique: unique.Value().Str()}
			}
		})
	}
}

// noteRescued keeps the tasks that a change has removed and a later restore has brought back, with the markers of their
// unique keys and their queue's times. Later changes must come first.
func (w *recipeWork) noteRescued(step history.Step) {
	if len(w.restored) == 0 {
		return
	}
	for change := range w.diff(step.After, step.Before) {
		owned.Walk(change.Path, change.New, func(at tree.Path, _ tree.Item) bool {
			for n, part := range at {
				if !restoredParts[part] || len(at) != n+1+owned.UnitDepth(queuelayout.Kind, part) {
					continue
				}
				id := idOf(queueAt(at[:n]), at)
				if r, ok := w.restored[id]; ok && !r.moved {
					delete(w.restored, id)
					delete(w.restored, unitID{id.queue, queuelayout.Unique, r.unique})
					delete(w.restored, unitID{id.queue, queuelayout.Times, queuelayout.Times})
				}
			}
			return true
		})
	}
}

// notePending records that a unit was destroyed instead of finished, so the revert must keep one copy of it.
func (w *recipeWork) notePending(unit destroyedUnit) {
	id := idOf(unit.recipe, unit.path)
	if r := w.restored[id]; r.revision == unit.revision {
		r.moved = true
		w.restored[id] = r
	} else {
		delete(w.restored, id)
	}
}

// noteReturned records that the revert will not bring back a destroyed unit, so a restored copy has to stay.
func (w *recipeWork) noteReturned(unit destroyedUnit) {
	if id := idOf(unit.recipe, unit.path); w.restored[id].moved {
		delete(w.restored, id)
	}
}

// isRestored reports whether the unit at a path below the recipe d exists only because of a restore.
func (w *recipeWork) isRestored(d protocol.Declaration, at tree.Path) bool {
	r, ok := w.restored[idOf(d, at)]
	return ok && (!r.moved || r.path.Equal(at))
}

// withoutRestored returns the current tree without the restored units, and without the parts that they leave empty.
func (w *recipeWork) withoutRestored() *tree.Tree {
	if len(w.restored) == 0 {
		return w.state.Tree
	}
	edit := w.state.Tree.Edit()
	for d := range w.state.Declarations(fsm.DeclarationFilter{Prefix: w.path}) {
		w.visitUnits(w.state.Tree, d, func(at tree.Path) {
			for remove := w.isRestored(d, at); remove && len(at) > len(d.Path); at = at[:len(at)-1] {
				_ = edit.Delete(at) // the path is valid
				parent, _ := edit.Get(at[:len(at)-1])
				remove = parent.Len() == 0
			}
		})
	}
	return edit.Tree()
}
