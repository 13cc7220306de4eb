// Package revert takes a subtree back to an earlier revision. [Reverter.Plan] computes the target from the history,
// without undoing the work of recipes or bringing back temporary or bound items unasked. [Plan.Submit] writes it as one command, in
// staged parts, or with a preparation in the background, depending on its size.
package revert

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/recovery/restore"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/resources/memory"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Reverter implements cluster.Node.Revert.
type Reverter struct {
	Applied *applied.Publisher
	Account *account.Account
	History *history.Reader
	Memory  *memory.Monitor
	Stager  *restore.Stager
	// Read performs a linearizable read.
	Read func(context.Context) (*tree.Tree, error)
}

// Plan is a revert that is ready to be submitted.
type Plan struct {
	// Path is the reverted item, and Past is the revision to which it returns.
	Path tree.Path
	Past uint64

	// These fields are documented at cluster.RevertPlan.
	Revision                   uint64
	Old, New                   tree.Item
	Skipped, Persisted, Leased int
	Kept                       []protocol.Declaration
	Elsewhere, Temporary       []tree.Path

	reverter *Reverter
	// persist lists the Persisted items, and target is a tree that has New.
	persist []tree.Path
	target  *tree.Tree
	// declare lists the recipes that come back, and recipes all that have existed since the earlier revision.
	declare, recipes []protocol.Declaration
	// kept and obstacle are Temporary and Obstacle of the fsm.RevertTarget.
	kept     []tree.Path
	obstacle error
	outside  []outsideWrite
}

// Plan plans the revert of a valid path from the node's local state, which must have reached [protocol.MinLevel].
// With keep, the plan brings back the items in Temporary.
func (r *Reverter) Plan(ctx context.Context, path tree.Path, revision uint64, keep bool) (*Plan, error) {
	state := r.Applied.State()
	plan := &Plan{Revision: state.Tree.Revision(), reverter: r, Path: path, Past: revision}
	if revision > plan.Revision {
		return nil, fmt.Errorf("%w: revision %d is in the future", tree.ErrInvalid, revision)
	}
	ctx, session := r.History.Begin(ctx)
	defer session.End()
	recipes := &lostRecipes{
		state: &state, path: path, revision: revision, destroyed: map[string]destroyedUnit{}, lostPointer: pathSet{}, restored: map[unitID]restoredUnit{},
		seen: map[string]protocol.Declaration{}, byPath: map[string]lostRecipe{},
	}
	lifetimes, err := readLifetimes(ctx, session, recipes.note, path, revision, plan.Revision)
	if err != nil {
		return nil, err
	}
	draft, err := session.Rewind(ctx, revision, history.Scope{path}, nil) // it stays reserved until the job ends
	if err != nil {
		return nil, err
	}
	original := draft.Extract(revision)
	if err := recipes.trace(ctx, session, original); err != nil {
		return nil, err
	}
	past, skipped, data := recipes.withoutTemporary(original, lifetimes.temporary, keep)
	for _, d := range recipes.replacePast(past) {
		recipes.byPath[d.Path.String()] = lostRecipe{Declaration: d, inPast: true}
	}
	bound := recipes.withoutBound(past, lifetimes.bound, keep)
	if !keep {
		skipped += len(bound)
	}
	plan.Temporary = outermost(append(data, bound...))
	plan.recipes = slices.AppendSeq(slices.Collect(maps.Values(recipes.seen)), state.Declarations(fsm.DeclarationFilter{Prefix: path}))
	plan.Old, _ = state.Tree.Get(path)
	persists := func(at tree.Path) bool {
		item, _ := state.Tree.Get(at)
		return lifetimes.permanent[at.String()] && item.Created() <= revision && at.HasPrefix(path)
	}
	target := state.RevertTarget(past.Tree(), path, persists)
	recipes.keepCurrent(&target, original)
	for _, at := range target.Shared {
		if persists(at) {
			plan.persist = append(plan.persist, at)
		}
	}
	plan.New, _ = target.Tree.Get(path)
	err = plan.checkElements(ctx, session, state.Tree)
	if err != nil {
		return nil, err
	}
	plan.target, plan.kept, plan.obstacle = target.Tree, target.Temporary, target.Obstacle
	plan.Skipped, plan.Kept, plan.declare = skipped, target.Kept, recipes.returning(target.Tree)
	plan.Persisted, plan.Leased = len(plan.persist), len(target.Shared)-len(plan.persist)
	plan.pointToLetters(&recipes.recipeWork)
	if err := plan.rewindLetters(ctx, session, state.Tree); err != nil {
		return nil, err
	}
	return plan, nil
}

// pastLifetimes is what later changes tell about the items of one revision. The maps have the text of a path as their
// key. The earliest change decides.
type pastLifetimes struct {
	// temporary and bound have the items of those kinds that the changes have removed.
	temporary map[string]removedItem
	bound     map[string]tree.Path
	// permanent has the permanent items that the changes have made temporary.
	permanent map[string]bool
}

// readLifetimes returns what the changes up to last tell about the items at or below path at the revision after.
// It passes the changes that list recipes to note, newest first.
func readLifetimes(ctx context.Context, session *history.Session, note func(history.Step), path tree.Path, after, last uint64) (pastLifetimes, error) {
	err := session.CheckFloor(after)
	if err != nil {
		return pastLifetimes{}, err
	}
	lifetimes := pastLifetimes{map[string]removedItem{}, map[string]tree.Path{}, map[string]bool{}}
	// Rebuilding the tree of each change takes seconds after a large mistake, and most changes have nothing to
	// report. If the search fails, the walk below finds the same error and names the right revision.
	reports := func(c fsm.Change) bool {
		return len(c.Effects().Leased)+len(c.AllTemporary())+len(c.AllBound())+len(c.Effects().Expelled)+len(c.Effects().Recipes) > 0 || c.Time == 0 || c.Reasons.Has(fsm.ReasonRestore)
	}
	if found, err := session.Any(ctx, after, last, history.Scope{path}, reports); !found && err == nil {
		return lifetimes, nil
	}
	existed := func(item tree.Item) bool { return item.Exists() && item.Created() <= after }
	var unknown error
	err = session.Backward(ctx, after, last, history.Scope{path}, func(step history.Step) bool {
		note(step)
		for _, at := range step.Effects().Leased {
			lifetimes.permanent[at.String()] = true
			delete(lifetimes.temporary, at.String())
			delete(lifetimes.bound, at.String())
		}
		for _, at := range boundRemovedBy(step) {
			inner := at
			if path.HasPrefix(at) {
				inner = path
			}
			item, _ := step.Before.Get(inner)
			if existed(item) && inner.HasPrefix(path) {
				lifetimes.bound[at.String()] = at
			}
		}
		removals := removalsOf(step)
		for _, at := range step.AllTemporary() {
			key := at.String()
			if path.HasPrefix(at) {
				if emptiesRecipe(step, at) { // the revert names the recipe, and so rewinds it
					continue
				}
				at = path
			}
			if item, _ := step.Before.Get(at); existed(item) && at.HasPrefix(path) {
				lifetimes.temporary[key], lifetimes.permanent[key] = removals.describe(step, key, at), false
			}
		}
		if step.Time != 0 {
			return true
		}
		old, _ := step.Before.Get(path)
		next, _ := step.After.Get(path)
		for change := range tree.DiffValues(old, next, path) {
			if existed(change.Old) && (!change.New.Exists() || change.Old.Len() > 0) {
				unknown = fmt.Errorf("%w: revision %d removed %v before feature level %d, so it may have been a lock; read the past item and write it",
					errs.ErrCompacted, step.Revision, change.Path, protocol.StampLevel)
			}
		}
		return unknown == nil
	})
	return lifetimes, cmp.Or(err, unknown)
}
