package cluster

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"example.com/gstate/cluster/internal/history"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Revert makes the item at path and its descendants what they were at an earlier revision, if all
// conditions hold. It deletes an item that did not exist then. The revert is one new write, which
// is in the history like any other, and may exceed the size limit of a write. Revert returns the
// tree's revision after it. To revert to a time, call [Node.RevisionAt] first.
//
// A revert never brings back a temporary item: one that had a lease or was [Ephemeral] when it
// was removed, such as the entry of a lock, or that such an item owned. Nor does it remove or
// replace one: it fails with [ErrWrongKind] if past data, other than null or an empty container, cannot exist
// together with it. A temporary item that already existed then gets its past value, unless it is ephemeral or
// the entry of a recipe. A permanent item that a later write has both changed and made temporary becomes
// permanent again. Items come back without their owners and on-leave operations, which have no history.
//
// A revert leaves the recipes below path alone, so that it repeats no finished task or firing; see [Class].
// To take a queue, a schedule or a reaction back to the past, revert its own path. A removed recipe comes back
// as it was before its removal. Data beside the items of a recipe is reverted like any other.
// A queue and its dead letters at another path stay consistent; see [RevertPlan].Elsewhere.
// An ID generator gets the highest number that it has had since the earlier revision.
//
// A large revert is prepared in the background, as a [Node.Restore] is. Like a restore, it resets the watches
// that report every change, and it skips revisions if there are other writers. It changes any other paths in a second write.
//
// Revert blocks and fails as [Node.PlanRevert] and [RevertPlan.Apply] do.
func (n *Node) Revert(ctx context.Context, path tree.Path, revision uint64, conditions ...Condition) (uint64, error) {
	ctx, end := n.BeginRequest(ctx)
	defer end()
	plan, err := n.PlanRevert(ctx, path, revision)
	if err != nil {
		return 0, err
	}
	return plan.Apply(ctx, conditions...)
}

// RevertPlan is what [Node.Revert] would do. Pass Old and New to [tree.DiffValues] to list the differences.
type RevertPlan struct {
	// Revision is the revision from which the plan was made.
	Revision uint64
	// Old is the item at that revision, and New has the value that it would get. Either may not exist.
	Old, New tree.Item
	// Skipped is the number of temporary items that are not brought back.
	Skipped int
	// Persisted is the number of temporary items that become permanent again. Leased is the number of those
	// that stay temporary although their paths existed at the earlier revision, including ancestors of the item.
	Persisted, Leased int
	// Kept lists the recipes that have changed since the earlier revision, and that the revert does not take back.
	Kept []Declaration
	// Elsewhere lists the other paths below which the revert writes: the dead letters of the queue that it rewinds, or the
	// queues whose dead letters it brings back. [RevertPlan.Apply] leaves a path alone if the caller removes it from
	// the list, as a service should if its client may not write there.
	Elsewhere []tree.Path

	node *Node
	path tree.Path
	// past is the revision to which the item returns.
	past uint64
	// persist lists the Persisted items, and target is a tree that has New.
	persist []tree.Path
	target  *tree.Tree
	// declare lists the recipes that come back, and recipes all that have existed since the earlier revision.
	declare, recipes []Declaration
	// kept and obstacle are Temporary and Obstacle of the fsm.RevertTarget.
	kept     []tree.Path
	obstacle error
	outside  []outsideWrite
}

// PlanRevert prepares a [Node.Revert] and changes nothing. It blocks and fails as [Node.Read] and
// [Node.TreeAt] do. The error matches [ErrInvalid] for a future revision, and [ErrLevel] below feature
// level 4. It matches [ErrCompacted] also if a change from before that level has removed a part of the item,
// because such a change does not tell a lock from data.
func (n *Node) PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*RevertPlan, error) {
	failed := func(err error) (*RevertPlan, error) { return nil, &Error{Operation: "revert", Path: path, Err: err} }
	if err := path.Validate(); err != nil {
		return failed(err)
	}
	if _, err := n.Read(ctx); err != nil {
		return nil, err
	}
	if err := n.levels.Await(ctx, fsm.StampLevel); err != nil {
		return failed(err)
	}
	state := n.applied.State()
	plan := &RevertPlan{Revision: state.Tree.Revision(), node: n, path: path, past: revision}
	if revision > plan.Revision {
		return failed(fmt.Errorf("%w: revision %d is in the future", ErrInvalid, revision))
	}
	ctx, session := n.history.Begin(ctx)
	defer session.End()
	recipes := &lostRecipes{
		recipeWork: recipeWork{state: &state, path: path, revision: revision, destroyed: map[string]destroyedUnit{}, lostPointer: pathSet{}},
		seen:       map[string]Declaration{}, byPath: map[string]lostRecipe{},
	}
	temporary, permanent, err := pastLifetimes(ctx, session, recipes.note, path, revision, plan.Revision)
	if err != nil {
		return failed(err)
	}
	draft, err := session.Rewind(ctx, revision, history.Scope{path}, nil) // it stays reserved until the job ends
	if err != nil {
		return failed(err)
	}
	original := draft.Extract(revision)
	if err := recipes.trace(ctx, session, original); err != nil {
		return failed(err)
	}
	past := original.Edit()
	recipes.raiseSequences(past)
	var skipped []tree.Path
	for _, at := range slices.SortedFunc(maps.Values(temporary), slices.Compare) { // parents first
		if recipes.skip(past, at) {
			skipped = append(skipped, at)
		}
	}
	for _, at := range skipped {
		recipes.removeRemains(past, at)
	}
	for _, d := range recipes.replacePast(past) {
		recipes.byPath[d.Path.String()] = lostRecipe{Declaration: d, inPast: true}
	}
	plan.recipes = slices.AppendSeq(slices.Collect(maps.Values(recipes.seen)), state.Declarations(DeclarationFilter{Prefix: path}))
	plan.Old, _ = state.Tree.Get(path)
	persists := func(at tree.Path) bool {
		item, _ := state.Tree.Get(at)
		return permanent[at.String()] && item.Created() <= revision && at.HasPrefix(path)
	}
	target := state.RevertTarget(past.Tree(), path, persists)
	recipes.keepCurrent(&target, original)
	for _, at := range target.Shared {
		if persists(at) {
			plan.persist = append(plan.persist, at)
		}
	}
	plan.New, _ = target.Tree.Get(path)
	plan.target, plan.kept, plan.obstacle = target.Tree, target.Temporary, target.Obstacle
	plan.Skipped, plan.Kept, plan.declare = len(skipped), target.Kept, recipes.returning(target.Tree)
	plan.Persisted, plan.Leased = len(plan.persist), len(target.Shared)-len(plan.persist)
	plan.pointToLetters(&recipes.recipeWork)
	if err := plan.rewindLetters(ctx, session, state.Tree); err != nil {
		return failed(err)
	}
	return plan, nil
}

// pastLifetimes returns what the changes up to last tell about the items at or below path at the revision after:
// which temporary ones they have removed, and which permanent ones they have made temporary. Both maps have
// the text of a path as their key. The earliest change decides. It passes the changes that list recipes to note, newest first.
func pastLifetimes(ctx context.Context, session *history.Session, note func(history.Step), path tree.Path, after, last uint64) (removed map[string]tree.Path, permanent map[string]bool, err error) {
	if err := session.CheckFloor(after); err != nil {
		return nil, nil, err
	}
	removed, permanent = make(map[string]tree.Path), make(map[string]bool)
	// Rebuilding the tree of each change takes seconds after a large mistake, and most changes have nothing to
	// report. If the search fails, the walk below finds the same error and names the right revision.
	reports := func(c fsm.Change) bool {
		return len(c.Leased)+len(c.AllTemporary())+len(c.Recipes) > 0 || c.Time == 0 || losesPointer(c)
	}
	if found, err := session.Any(ctx, after, last, history.Scope{path}, reports); !found && err == nil {
		return removed, permanent, nil
	}
	existed := func(item tree.Item) bool { return item.Exists() && item.Created() <= after }
	var unknown error
	err = session.Backward(ctx, after, last, history.Scope{path}, func(step history.Step) bool {
		note(step)
		for _, at := range step.Leased {
			permanent[at.String()] = true
			delete(removed, at.String())
		}
		for _, at := range step.AllTemporary() {
			key := at.String()
			if path.HasPrefix(at) {
				at = path
			}
			if item, _ := step.Before.Get(at); existed(item) && at.HasPrefix(path) {
				removed[key], permanent[key] = at, false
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
					ErrCompacted, step.Revision, change.Path, fsm.StampLevel)
			}
		}
		return unknown == nil
	})
	return removed, permanent, cmp.Or(err, unknown)
}
