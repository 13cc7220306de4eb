package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/recovery/revert"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// Revert makes the item at path and its descendants what they were at an earlier revision, if all
// conditions hold. It deletes an item that did not exist then. The revert is one new write, which
// is in the history like any other, and may exceed the size limit of a write. Revert returns the
// tree's revision after it. To revert to a time, call [Node.RevisionAt] first.
//
// If path is at or inside an element of an array, and a write has since moved that element or given its index to another,
// Revert fails with [ErrWrongKind]. Revert the whole array instead. Elements have no IDs, so Revert recognizes a move by their values.
//
// An item is temporary if it has a lease, is [Ephemeral], or is owned by such an item. If data of that kind, or data with
// [KeepWhile] or [OnLeave], has been removed since the earlier revision, Revert fails with [ErrWrongKind], because the history
// does not have those rules: call [Node.PlanRevert], and then [RevertPlan.SkipTemporary] or [RevertPlan.KeepTemporary].
// The entries of recipes, such as locks, and items that ended with their node's session never come back.
// Changes from before feature level 10 show KeepWhile only for an item that went with its owner, and never show OnLeave.
//
// A revert does not remove a temporary item or replace one: it fails with [ErrWrongKind] if past data, other than null or an empty container, cannot exist
// together with it. A temporary item that already existed then gets its past value, unless it is ephemeral or
// the entry of a recipe. A permanent item that a later write has both changed and made temporary becomes
// permanent again. An item with KeepWhile or OnLeave that is not temporary is removed like any other.
//
// An item stays temporary if it was created with its lease, or got the lease without a change of its value. An
// ephemeral item that a write or a restore has removed counts as data unless it exists again, because the history
// cannot tell it from a leased one. A mark of [DeleteWhenEmpty] stays, as on an object that has served as a lock, so a
// revert that leaves the object empty deletes it.
//
// A revert leaves the recipes below path alone, so that it repeats no finished task or firing; see [Class].
// To take a queue, a schedule or a reaction back to the past, revert its own path.
// Data beside the items of a recipe is reverted like any other.
// An ID generator gets the highest number that it has had since the earlier revision.
//
// A recipe that a write has removed comes back as it was just before that write, and is declared again. A queue keeps
// the tasks that were put since. The path of a released lock does not come back, and neither does a queue that
// disappeared because all its tasks were finished or purged. To get those tasks back, revert the queue's own path.
//
// Reverting an ancestor of a queue to the revision just before a restore undoes that restore for the queue, and keeps
// the tasks that were put after it. Workers can run the restored tasks until the revert, so pause the queue first.
// A revert to an earlier revision keeps each restored task that the queue had at any time between that revision and
// the restore, so the tasks that finished in that time run again. The backup's pause, its dead letters at other paths,
// and the progress of its schedules and reactions stay. To undo those, revert the recipe's own path.
//
// Rewinding a queue also rewinds its pause and its dead letters at other paths, but not a nested queue. A revert that
// brings dead letters back also records their path in their queue. Those writes are outside path; see [RevertPlan].Elsewhere.
//
// A revert is large if it has about 22,000 differences, brings back 170,000 items or writes 16 MiB of values. Those
// thresholds are lower if the memory limit is below 16 MiB. A large revert is prepared in the background, as a
// [Node.Restore] is, and skips revisions if there are other writers. It changes any other paths in a second write.
// A watch with [EveryChange] replays it as one event.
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
	// Temporary lists the data that was temporary, or had an owner or on-leave operations, and has been removed since the
	// earlier revision. It omits the entries of recipes and the items that ended with their node's session. If it is not empty, Check and Apply fail
	// with [ErrWrongKind] until [RevertPlan.SkipTemporary] or [RevertPlan.KeepTemporary] is called.
	Temporary []tree.Path
	// Skipped is the number of items with such lifetimes that are not brought back.
	Skipped int
	// Persisted is the number of temporary items that become permanent again. Leased is the number of those
	// that stay temporary although their paths existed at the earlier revision, including ancestors of the item.
	Persisted, Leased int
	// Kept lists the recipes that have changed since the earlier revision, and that the revert does not take back.
	Kept []Declaration
	// Elsewhere lists the other paths below which the revert writes: the dead letters of the queue that it rewinds, or the
	// queues whose dead letters it brings back. [RevertPlan.Apply] leaves a path alone if the caller removes it from
	// the list, as a service should if its client may not write there. The HTTP API does so. A task can then be both
	// waiting and dead. Old and New do not show these writes.
	Elsewhere []tree.Path

	node *Node
	plan revert.Plan
	// undecided is the error of a plan whose caller has yet to choose what happens to Temporary.
	undecided error
}

// SkipTemporary lets the plan leave out the items in Temporary.
func (p *RevertPlan) SkipTemporary() { p.undecided = nil }

// KeepTemporary replaces the plan with a new one that brings back the items in Temporary. They become permanent,
// and have no owners or on-leave operations. It blocks and fails as [Node.PlanRevert] does, and resets all fields.
func (p *RevertPlan) KeepTemporary(ctx context.Context) error {
	kept, err := p.node.planRevert(ctx, p.plan.Path, p.plan.Past, true)
	if err == nil {
		*p = *kept
	}
	return err
}

// PlanRevert prepares a [Node.Revert] and changes nothing. It blocks and fails as [Node.Read] and
// [Node.TreeAt] do. The error matches [ErrInvalid] for a future revision, and [ErrWrongKind] for an element that has moved.
// It matches [ErrCompacted] also if a change from before feature level 4 has removed a part of the item,
// because such a change does not tell a lock from data.
func (n *Node) PlanRevert(ctx context.Context, path tree.Path, revision uint64) (*RevertPlan, error) {
	return n.planRevert(ctx, path, revision, false)
}

func (n *Node) planRevert(ctx context.Context, path tree.Path, revision uint64, keep bool) (*RevertPlan, error) {
	failed := func(err error) (*RevertPlan, error) { return nil, &Error{Operation: "revert", Path: path, Err: err} }
	if err := path.Validate(); err != nil {
		return failed(err)
	}
	if _, err := n.Read(ctx); err != nil {
		return nil, err
	}
	if err := n.levels.Await(ctx, protocol.MinLevel); err != nil {
		return failed(err)
	}
	p, err := n.reverter.Plan(ctx, path, revision, keep)
	if err != nil {
		return failed(err)
	}
	plan := &RevertPlan{
		Revision: p.Revision, Old: p.Old, New: p.New, Skipped: p.Skipped, Persisted: p.Persisted, Leased: p.Leased,
		Kept: p.Kept, Elsewhere: p.Elsewhere, Temporary: p.Temporary, node: n, plan: *p,
	}
	if len(p.Temporary) > 0 && !keep {
		err = revert.Undecided(p.Temporary, "call PlanRevert, then SkipTemporary to leave such items out, or KeepTemporary to bring them back as permanent")
		plan.undecided = &Error{Operation: "revert", Path: path, Err: err}
	}
	return plan, nil
}

// edited returns the plan with the caller's changes to the exported fields.
func (p *RevertPlan) edited() *revert.Plan {
	plan := p.plan
	plan.Revision, plan.Old, plan.New, plan.Elsewhere = p.Revision, p.Old, p.New, p.Elsewhere
	return &plan
}

// Check returns the error that [RevertPlan.Apply] would get now from a quota, from the memory limit or
// budget, or because an ancestor of the item is a leaf or a temporary item is in the way. It changes nothing.
func (p *RevertPlan) Check(ctx context.Context) error {
	if p.undecided != nil {
		return p.undecided
	}
	if err := p.edited().Check(ctx); err != nil {
		return &Error{Operation: "revert", Path: p.plan.Path, Err: err}
	}
	return nil
}

// Apply makes the planned write, if all conditions hold. It blocks and fails as [Node.Apply] does, so quotas and
// the memory limit apply. The error matches [ErrConflict], [ErrExists], [ErrNotFound] or [ErrWrongKind] if the item has
// changed since the plan was made, or if a part that the plan removes has become temporary. During an upgrade from
// v0.10.0, Apply can miss a lease that is granted while it runs, until all members have been upgraded.
//
// Changes by the recipes that the revert leaves alone do not count, except below an empty array that the plan refills.
// Beside such a recipe, Apply detects all data that was written before the call. It can miss a write during the call that adds
// data within the recipe's own path, removes data beyond the first 2,000 siblings, or only creates, deletes or changes the kind
// of a container on the way to the recipe. Below feature level 10, or if a queue has dead letters elsewhere below the path, it can
// miss any new sibling too. Data that such a write has stored stays, and Apply makes the planned changes around it.
//
// A large write is uploaded in parts, and fails with [ErrConflict] if a [Node.Restore] or another such write
// supersedes it.
func (p *RevertPlan) Apply(ctx context.Context, conditions ...Condition) (uint64, error) {
	if p.undecided != nil {
		return 0, p.undecided
	}
	plan := p.edited()
	planned, err := plan.Guards(ctx)
	if err != nil {
		return 0, &Error{Operation: "revert", Path: plan.Path, Err: cmp.Or(errors.Unwrap(err), err)}
	}
	var guards []Condition
	for _, guard := range planned {
		guards = append(guards, Condition{condition: guard})
	}
	command, err := Transaction{If: append(guards, conditions...)}.command()
	var answer protocol.Answer
	if err == nil {
		ctx = withAction(ctx, ownAction, "history.revert", map[string]string{"path": plan.Path.String(), "revision": fmt.Sprint(plan.Past)})
		answer, err = plan.Submit(ctx, &command)
	}
	if err != nil {
		return 0, &Error{Operation: "revert", Path: plan.Path, Err: err}
	}
	result, err := resultOf(answer, command)
	return result.Revision, err
}
