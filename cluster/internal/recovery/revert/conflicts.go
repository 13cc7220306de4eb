package revert

import (
	"context"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// A revert fails if its item has changed since it was planned. The recipes that it leaves alone must not count, or
// the parent of a busy queue could never be reverted. The node then checks, after a linearizable read, that only recipes have
// changed so far. The write has conditions on the subtrees that it changes, on as many other subtrees with data as fit, and
// on the absence of new data. DESIGN.md lists what those conditions cannot detect.

// maxGuards and maxGuardBytes bound those conditions, which must fit in one command.
const maxGuards, maxGuardBytes = protocol.MaxOperations / 2, 256 << 10

// Guards returns the conditions under which the plan may be applied. It blocks for a linearizable read.
func (p *Plan) Guards(ctx context.Context) ([]protocol.Condition, error) {
	_, err := p.reverter.Read(ctx)
	if err != nil {
		return nil, err
	}
	return p.guardsIn(p.reverter.Applied.State()), nil
}

func (p *Plan) guardsIn(state fsm.State) []protocol.Condition {
	active := p.activeRecipes(&state)
	whole := []protocol.Condition{p.unchanged(p.Path)}
	if len(active.byPath) == 0 {
		return whole
	}
	now, _ := state.Tree.Get(p.Path)
	for change := range tree.DiffValues(p.Old, now, p.Path) {
		if !active.explain(change.Path, change.Old) || !active.explain(change.Path, change.New) {
			return whole
		}
	}
	guards, guarded, bytes := []protocol.Condition{{Kind: protocol.CondExists}}, pathSet{}, 0 // a command must not be empty
	if state.Level >= protocol.NoNewDataLevel && !active.hasLetters {
		guards[0] = protocol.Condition{Kind: protocol.CondNoNewData, Path: p.Path, Revision: state.Tree.Revision()}
	}
	guard := func(at tree.Path) bool {
		n, item := len(p.Path), p.Old
		// An empty array that the plan refills has no elements whose conditions would detect its replacement.
		for n < len(at) && active.above.has(at[:n]) && (item.Kind() != tree.Array || item.Len() > 0) {
			item, _ = item.Child(at[n])
			n++
		}
		if !guarded.has(at[:n]) {
			guarded.add(at[:n])
			guards, bytes = append(guards, p.unchanged(at[:n])), bytes+len(at[:n].String())
		}
		return len(guards) <= maxGuards && bytes <= maxGuardBytes
	}
	for change := range tree.Internals.DiffWrites(p.Old, p.New, p.Path) {
		if !guard(change.Path) {
			return whole
		}
	}
	for _, at := range p.persist {
		if !guard(at) {
			return whole
		}
	}
	active.visitData(p.Path, p.Old, guard)
	return guards
}

// visitData calls visit with the largest subtrees of item that have data and no recipe, until visit returns false.
func (a activeRecipes) visitData(path tree.Path, item tree.Item, visit func(tree.Path) bool) bool {
	switch {
	case a.explain(path, item):
		return true
	case !a.above.has(path) || item.IsLeaf():
		return visit(path)
	}
	for key, child := range item.Children() {
		if !a.visitData(path.Child(key), child, visit) {
			return false
		}
	}
	return true
}

// unchanged returns the condition that an item at or below the plan's path is still as planned.
func (p *Plan) unchanged(at tree.Path) protocol.Condition {
	item := p.Old
	for _, key := range at[len(p.Path):] {
		item, _ = item.Child(key)
	}
	if !item.Exists() {
		return protocol.Condition{Kind: protocol.CondMissing, Path: slices.Clone(at)}
	}
	return protocol.Condition{Kind: protocol.CondUnmodified, Path: slices.Clone(at), Revision: p.Revision}
}

// activeRecipes has the recipes that may write below the path of a revert.
type activeRecipes struct {
	byPath map[string]protocol.Declaration
	// above has the paths of the recipes, of their parts, and of all their ancestors.
	above pathSet
	// temporary has the temporary items of the plan and of the present.
	temporary pathSet
	// hasLetters reports that a queue stores dead letters at another path below that of the revert. The state machine
	// takes those for data.
	hasLetters bool
}

func (p *Plan) activeRecipes(state *fsm.State) activeRecipes {
	a := activeRecipes{byPath: map[string]protocol.Declaration{}, above: pathSet{}}
	for _, d := range slices.AppendSeq(slices.Clip(p.recipes), state.Declarations(fsm.DeclarationFilter{Prefix: p.Path})) {
		if d.Class == protocol.ClassData || len(d.Path) <= len(p.Path) {
			continue
		}
		a.byPath[d.Path.String()] = d
		for n := len(d.Path); n >= len(p.Path) && !a.above.has(d.Path[:n]); n-- {
			a.above.add(d.Path[:n])
		}
		item, _ := state.Tree.Get(d.Path)
		a.hasLetters = a.hasLetters || slices.ContainsFunc(owned.Stores(item), func(store tree.Path) bool { return store.HasPrefix(p.Path) })
		for _, part := range partsOf(d, item) {
			a.above.add(part)
		}
	}
	if len(a.byPath) > 0 {
		a.temporary = newPathSet(append(state.Temporary(p.Path), p.kept...))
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
		if d.Class == protocol.ClassSequence || d.Class == protocol.ClassLive && a.temporary.covers(path) || n < len(path) && ownsKey(d, path[n]) {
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
