package web

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/recovery/revert"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// revert makes an item what it was at an earlier revision or time, or only reports the differences.
func (h *handler) revert(ctx context.Context, c *call) error {
	if c.options.path == nil || !c.exact {
		return requestparse.Invalid("a revert needs the parameter path, which is empty for the root, and either rev or at")
	}
	path, right := *c.options.path, Write
	if c.dryRun {
		right = Read
	}
	err := cmp.Or(c.require(right, path), c.requireHistory(path), requestparse.RejectConditions(c.r.Header), h.stoppedErr())
	if err != nil {
		return err
	}
	request := idempotency.FromContext(ctx)
	var lookup *idempotency.Request
	if request != nil && !c.dryRun {
		lookup = request.Lookup()
	}
	result, err := h.planAndRevert(ctx, c)
	if lookup != nil && err != nil && !errors.Is(err, cluster.ErrOutcomeUnknown) {
		// A repetition can fail before it reaches its key, for example after a compaction.
		switch revision, lookupErr := h.lookUpRevert(ctx, lookup); {
		case lookupErr == nil:
			result, request, err = plannedRevert{Revision: revision}, lookup, nil
		case c.mayRepeatAWrite(lookupErr):
			err = lookupErr // the rejection would deny that an earlier attempt was applied
		}
	}
	if err != nil {
		return err
	}
	// A repetition has made a plan of its own, which was not applied.
	if lookup != nil && request.Note != result.note {
		planned := result.Revert
		result.Revert = h.pastRevert(ctx, path, result.Revision, request.Note)
		result.Kept, result.KeptOmitted = planned.Kept, planned.KeptOmitted // the first attempt has not changed those
	}
	return respond(c.w, http.StatusOK, result.Revert)
}

// plannedRevert is a response, and the note by which pastRevert can rebuild it: the plan's revision plus 1,
// the target, the number of differences, Skipped, Persisted, Leased, and 1 for Missing.
type plannedRevert struct {
	api.Revert
	note idempotency.Note
}

func (h *handler) planAndRevert(ctx context.Context, c *call) (result plannedRevert, _ error) {
	path := *c.options.path
	if err := h.resolveTime(ctx, c); err != nil {
		return result, err
	}
	if c.at != nil && c.revision == 0 {
		return result, requestparse.Invalid("that time is before the first write, so the revert would remove everything at the path; if you want that, revert to revision 0")
	}
	plan, err := h.node.PlanRevert(ctx, path, c.revision)
	if err != nil {
		return result, err
	}
	err = c.chooseTemporary(ctx, plan)
	if err != nil {
		return result, err
	}
	plan.Elsewhere = slices.DeleteFunc(plan.Elsewhere, func(other tree.Path) bool { return c.require(Write, other) != nil })
	err = c.requireHistory(plan.Elsewhere...)
	if err != nil {
		return result, err
	}
	differences, _ := itemChangeOf(path, cluster.ItemChange{Old: plan.Old, New: plan.New})
	result.Revert = api.Revert{Revision: plan.Revision, Target: c.revision, Changes: differences.Changes, Omitted: differences.Omitted, Skipped: plan.Skipped}
	result.Summaries, result.Persisted, result.Leased = differences.Summaries, plan.Persisted, plan.Leased
	result.Kept, result.KeptOmitted = keptRecipes(plan.Kept)
	result.OmittedDeleted, result.OmittedEntries = differences.OmittedDeleted, differences.OmittedEntries
	result.Missing = !plan.Old.Exists() && !plan.New.Exists() && plan.Skipped == 0
	if result.Missing {
		for range h.node.Declarations(cluster.DeclarationFilter{Prefix: path}) {
			result.Missing = false // an idle queue has no item, but its path is no mistake
			break
		}
	}
	if request := idempotency.FromContext(ctx); request != nil {
		result.note = idempotency.Note{int64(plan.Revision) + 1, int64(c.revision), int64(len(result.Changes) + result.Omitted),
			int64(plan.Skipped), int64(plan.Persisted), int64(plan.Leased)}
		if result.Missing {
			result.note[6] = 1
		}
		request.Note = result.note
	}
	var conditions []cluster.Condition
	if c.unmodified != nil && plan.Old.Exists() && !h.onlyRecipesChanged(ctx, path, *c.unmodified, plan) { // if it is gone, the revert overwrites nothing
		conditions = append(conditions, cluster.Unmodified(path, *c.unmodified))
	}
	if err := c.permit.Confirm(); err != nil {
		return result, err
	}
	if c.dryRun {
		result.Temporary, err = len(plan.Temporary), plan.Check(ctx)
	} else {
		result.Revision, err = plan.Apply(ctx, conditions...)
	}
	if err != nil {
		return result, c.rights.Redact(err)
	}
	return result, nil
}

// chooseTemporary applies the parameter temporary to plan.
func (c *call) chooseTemporary(ctx context.Context, plan *cluster.RevertPlan) error {
	switch {
	case len(plan.Temporary) == 0:
	case c.temporary == api.KeepTemporary:
		return plan.KeepTemporary(ctx)
	case c.temporary == api.SkipTemporary:
		plan.SkipTemporary()
	default:
		// The error has names from the past.
		err := c.permit.Confirm()
		if err != nil {
			return err
		}
		err = revert.Undecided(plan.Temporary, "add temporary=skip to leave such items out, or temporary=keep to bring them back as permanent")
		return &cluster.Error{Operation: "revert", Path: *c.options.path, Err: err}
	}
	return nil
}

// lookUpRevert returns the revision of the revert that was made with lookup's key, and sets lookup.Note.
func (h *handler) lookUpRevert(ctx context.Context, lookup *idempotency.Request) (revision uint64, _ error) {
	ctx, lookup.Note[0] = idempotency.NewContext(ctx, lookup), -1 // asks for the stored note
	result, err := h.node.Decide(ctx, cluster.Transaction{})
	if errors.Is(err, cluster.ErrTooLarge) { // the revert's second write was in parts
		result, err = h.node.Decide(ctx, cluster.Transaction{})
	}
	return result.Revision, err
}

// isInconclusive reports whether the error of a lookup leaves open whether its key was used.
func isInconclusive(err error) bool {
	status := StatusOf(err)
	return status == http.StatusGatewayTimeout || status == http.StatusServiceUnavailable || status == http.StatusTooManyRequests
}

// pastRevert describes the revert that returned revision. If the history cannot supply its differences,
// they count as omitted.
func (h *handler) pastRevert(ctx context.Context, path tree.Path, revision uint64, note idempotency.Note) api.Revert {
	result := api.Revert{Revision: revision, Target: uint64(note[1]), Changes: []api.Change{}, Omitted: int(note[2]), Skipped: int(note[3])}
	result.Persisted, result.Leased, result.Missing = int(note[4]), int(note[5]), note[6] == 1
	if result.Omitted > 0 {
		for change, err := range h.node.History(ctx, path, revision+1) {
			if err == nil && change.Revision == revision {
				differences, _ := itemChangeOf(path, change)
				result.Changes, result.Omitted, result.Summaries = differences.Changes, differences.Omitted, differences.Summaries
				result.OmittedDeleted, result.OmittedEntries = differences.OmittedDeleted, differences.OmittedEntries
			}
			break
		}
	}
	return result
}

// onlyRecipesChanged reports whether the changes of an item since a revision, such as that of a preview, are all
// by recipes that plan leaves alone. The plan's own conditions cover the time after it was made.
func (h *handler) onlyRecipesChanged(ctx context.Context, path tree.Path, since uint64, plan *cluster.RevertPlan) bool {
	if since > plan.Revision || len(plan.Kept) == 0 {
		return false
	}
	undo, err := h.node.PlanRevert(ctx, path, since)
	return err == nil && tree.Internals.HaveEqualValues(undo.Old, undo.New)
}
