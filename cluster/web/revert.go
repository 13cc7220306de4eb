package web

import (
	"cmp"
	"context"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
)

// revert makes an item what it was at an earlier revision or time, or only reports the differences.
func (h *handler) revert(ctx context.Context, c *call) error {
	if c.options.path == nil || !c.exact {
		return invalid("a revert needs the parameter path, which is empty for the root, and either rev or at")
	}
	path, right := *c.options.path, Write
	if c.dryRun {
		right = Read
	}
	node, ok := h.node.(undoer)
	if err := cmp.Or(c.require(right, path), rejectConditions(c.r.Header), h.stoppedErr()); err != nil {
		return err
	} else if !ok {
		return errNoHistory
	}
	if err := h.resolveTime(ctx, c); err != nil {
		return err
	}
	if c.at != nil && c.revision == 0 {
		return invalid("that time is before the first write, so the revert would remove everything at the path; if you want that, revert to revision 0")
	}
	plan, err := node.PlanRevert(ctx, path, c.revision)
	if err != nil {
		return err
	}
	differences, _ := itemChangeOf(path, cluster.ItemChange{Old: plan.Old, New: plan.New})
	result := api.Revert{Revision: plan.Revision, Target: c.revision, Changes: differences.Changes, Omitted: differences.Omitted, Skipped: plan.Skipped}
	result.Summaries, result.Persisted, result.Leased = differences.Summaries, plan.Persisted, plan.Leased
	result.Missing = !plan.Old.Exists() && !plan.New.Exists() && plan.Skipped == 0
	var conditions []cluster.Condition
	if c.unmodified != nil && plan.Old.Exists() { // if it is gone, the revert overwrites nothing
		conditions = append(conditions, cluster.Unmodified(path, *c.unmodified))
	}
	if c.dryRun {
		err = plan.Check(ctx)
	} else {
		result.Revision, err = plan.Apply(ctx, conditions...)
	}
	if err != nil {
		return c.rights.Redact(err)
	}
	return respond(c.w, http.StatusOK, result)
}
