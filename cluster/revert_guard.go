package cluster

import (
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A revert fails if its item has changed since it was planned. The recipes that it leaves alone must not count, or
// the parent of a busy queue could never be reverted. The node then checks that only recipes have changed so far, and
// the write has conditions on the subtrees that it changes. A write elsewhere that comes in between is not
// overwritten, as if it had followed the revert.

// maxGuards and maxGuardBytes bound those conditions, which must fit in one command.
const maxGuards, maxGuardBytes = fsm.MaxOperations / 2, 256 << 10

// guards returns the conditions under which the plan may be applied.
func (p *RevertPlan) guards() []Condition {
	state := p.node.applied.State()
	active := p.activeRecipes(&state)
	whole := []Condition{p.unchanged(p.path)}
	if len(active.byPath) == 0 {
		return whole
	}
	now, _ := state.Tree.Get(p.path)
	for change := range tree.DiffValues(p.Old, now, p.path) {
		if !active.explain(change.Path, change.Old) || !active.explain(change.Path, change.New) {
			return whole
		}
	}
	guards, guarded, bytes := []Condition{Exists(nil)}, pathSet{}, 0 // a command must not be empty
	guard := func(at tree.Path) bool {
		n := len(p.path)
		for n < len(at) && active.above.has(at[:n]) {
			n++
		}
		if !guarded.has(at[:n]) {
			guarded.add(at[:n])
			guards, bytes = append(guards, p.unchanged(at[:n])), bytes+len(at[:n].String())
		}
		return len(guards) <= maxGuards && bytes <= maxGuardBytes
	}
	for change := range tree.DiffWrites(p.Old, p.New, p.path) {
		if !guard(change.Path) {
			return whole
		}
	}
	for _, at := range p.persist {
		if !guard(at) {
			return whole
		}
	}
	return guards
}

// unchanged returns the condition that an item at or below the plan's path is still as planned.
func (p *RevertPlan) unchanged(at tree.Path) Condition {
	item := p.Old
	for _, key := range at[len(p.path):] {
		item, _ = item.Child(key)
	}
	if !item.Exists() {
		return Missing(at)
	}
	return Unmodified(at, p.Revision)
}

// activeRecipes has the recipes that may write below the path of a revert.
type activeRecipes struct {
	byPath map[string]Declaration
	// above has the paths of the recipes, of their parts, and of all their ancestors.
	above pathSet
	// temporary has the temporary items of the plan and of the present.
	temporary pathSet
}

func (p *RevertPlan) activeRecipes(state *fsm.State) activeRecipes {
	a := activeRecipes{byPath: map[string]Declaration{}, above: pathSet{}}
	for _, d := range slices.AppendSeq(slices.Clip(p.recipes), state.Declarations(DeclarationFilter{Prefix: p.path})) {
		if d.Class == ClassData || len(d.Path) <= len(p.path) {
			continue
		}
		a.byPath[d.Path.String()] = d
		for n := len(d.Path); n >= len(p.path) && !a.above.has(d.Path[:n]); n-- {
			a.above.add(d.Path[:n])
		}
		item, _ := state.Tree.Get(d.Path)
		for _, part := range partsOf(d, item) {
			a.above.add(part)
		}
	}
	if len(a.byPath) > 0 {
		a.temporary = newPathSet(append(state.Temporary(p.path), p.kept...))
	}
	return a
}

// explain reports whether item, which is at path, is missing or consists only of the recipes' own items.
func (a activeRecipes) explain(path tree.Path, item tree.Item) bool {
	if !item.Exists() || owned.QueueOf(item) != nil {
		return true
	}
	for n := len(path); n > 0; n-- {
		d := a.byPath[path[:n].String()]
		if d.Class == ClassSequence || d.Class == ClassLive && a.temporary.covers(path) || n < len(path) && ownsKey(d, path[n]) {
			return true
		}
	}
	for key, child := range item.Children() {
		if !a.explain(path.Child(key), child) {
			return false
		}
	}
	return item.Len() > 0 || item.Kind() == tree.Object && a.above.has(path)
}
