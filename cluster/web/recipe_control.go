package web

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/requestparse"
	"example.com/gstate/cluster/internal/queuelayout"
	"example.com/gstate/cluster/internal/writes/idempotency"
	"example.com/gstate/cluster/recipe"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// An intervention needs Write on the recipe's path, with which the caller could make the same change item by item.

// action is an intervention whose writes depend on the state. It returns how many holders or tasks it has changed.
type action func(ctx context.Context, o recipe.Operator) (affected int, err error)

func (h *handler) breakLock(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, nil, "token")
	if err != nil {
		return err
	}
	token := b.Token()
	return h.intervene(ctx, c, b, func(ctx context.Context, o recipe.Operator) (int, error) { return o.BreakLock(ctx, b.Recipe, token) })
}

func (h *handler) retryTasks(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, nil, "key", "all")
	if err != nil {
		return err
	}
	key, all := b.Text("key"), b.Flag("all")
	if all == b.Has("key") {
		b.Note(requestparse.Invalid(`expected either "key", or "all": true`))
	}
	return h.intervene(ctx, c, b, func(ctx context.Context, o recipe.Operator) (int, error) {
		if all {
			return o.RetryDeadLetters(ctx, b.Recipe)
		}
		return 1, o.RetryTask(ctx, b.Recipe, key)
	})
}

func (h *handler) cancelTask(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, []string{"key"})
	if err != nil {
		return err
	}
	key := b.Text("key")
	return h.intervene(ctx, c, b, func(ctx context.Context, o recipe.Operator) (int, error) { return 1, o.CancelTask(ctx, b.Recipe, key) })
}

func (h *handler) purgeQueue(ctx context.Context, c *call) error {
	b, err := c.readRecipeBody(ctx, []string{"state"})
	if err != nil {
		return err
	}
	state := recipe.TaskState(b.Text("state"))
	return h.intervene(ctx, c, b, func(ctx context.Context, o recipe.Operator) (int, error) { return o.PurgeQueue(ctx, b.Recipe, state) })
}

// control returns the endpoint of an intervention that always makes the same write, which can carry the idempotency key.
func control(do func(recipe.Operator, context.Context, tree.Path) error) func(*handler, context.Context, *call) error {
	return func(h *handler, ctx context.Context, c *call) error {
		b, err := c.readRecipeBody(ctx, nil)
		if err != nil {
			return err
		}
		err = cmp.Or(c.permit.CatchUp(ctx), c.permit.Confirm())
		if err != nil {
			return err
		}
		if err := do(recipe.NewOperator(h.node, c.access(Write)), ctx, b.Recipe); err != nil {
			return c.rights.Redact(err)
		}
		return respond(c.w, http.StatusOK, api.Intervention{Revision: h.node.Tree().Revision()})
	}
}

// setPaused returns the endpoint that pauses or resumes a queue.
func setPaused(paused bool) func(*handler, context.Context, *call) error {
	do := recipe.Operator.ResumeQueue
	if paused {
		do = recipe.Operator.PauseQueue
	}
	return func(h *handler, ctx context.Context, c *call) error {
		b, err := c.readRecipeBody(ctx, nil)
		if err != nil {
			return err
		}
		before, err := h.node.Read(ctx)
		if err != nil {
			return err
		}
		if err := c.permit.Confirm(); err != nil {
			return err
		}
		// The write stores the result under an idempotency key, and replaces the note of a repetition.
		request := cmp.Or(idempotency.FromContext(ctx), new(idempotency.Request))
		request.Note = idempotency.Note{1, 0} // a note must not be zero
		if _, was := before.Get(b.Recipe.Child(queuelayout.Paused)); was != paused {
			request.Note[1] = 1
		}
		if err := do(recipe.NewOperator(h.node, c.access(Write)), ctx, b.Recipe); err != nil {
			return c.rights.Redact(err)
		}
		return respond(c.w, http.StatusOK, api.Intervention{Revision: h.node.Tree().Revision(), Affected: int(request.Note[1])})
	}
}

func (h *handler) intervene(ctx context.Context, c *call, b *requestparse.RecipeBody, do action) error {
	if err := cmp.Or(b.Err, c.require(Read, b.Recipe)); err != nil {
		return err
	}
	err := cmp.Or(c.permit.CatchUp(ctx), c.permit.Confirm())
	if err != nil {
		return err
	}
	var affected int
	if o := recipe.NewOperator(h.node, c.access(Write)); idempotency.FromContext(ctx) == nil {
		affected, err = do(ctx, o)
	} else {
		affected, err = h.interveneOnce(ctx, c, o, b.Recipe, do)
	}
	if err != nil {
		return c.rights.Redact(err)
	}
	return respond(c.w, http.StatusOK, api.Intervention{Revision: h.node.Tree().Revision(), Affected: affected})
}

// interveneOnce runs an action for a request with an idempotency key. A repetition would make other writes, so the action's
// own have no key. Two empty writes around them store notes under it:
//
//  1. The cutoff of the first attempt. A repetition finishes that attempt's work, and spares later holders and tasks.
//  2. The result, which a repetition returns without doing anything.
func (h *handler) interveneOnce(ctx context.Context, c *call, o recipe.Operator, path tree.Path, do action) (affected int, err error) {
	const notFound = -1
	request, attempt := idempotency.FromContext(ctx), rand.Int64()|1 // a note must not be zero
	// agree returns the number that the first attempt to get here has proposed, and whether that is this attempt.
	agree := func(r *idempotency.Request, proposed int64) (number int64, own bool, err error) {
		r.Note = idempotency.Note{attempt, proposed}
		_, err = h.node.Decide(idempotency.NewContext(ctx, r), cluster.Transaction{})
		return r.Note[1], r.Note[0] == attempt, err
	}
	cutoff, err := o.Cutoff(ctx, path)
	if err != nil {
		return 0, err
	}
	if err := c.permit.Confirm(); err != nil {
		return 0, err
	}
	agreed, first, err := agree(request, int64(cutoff))
	if err != nil {
		return 0, err
	}
	request.Since = nil
	if !first { // the first note shows that the cluster has not lost the key
		switch result, _, err := agree(request.Lookup(), 0); {
		case err == nil && result == notFound:
			return 0, fmt.Errorf("%w: the first request with this %s found no such holder or task", cluster.ErrNotFound, api.KeyHeader)
		case !errors.Is(err, cluster.ErrNotFound):
			return int(result), err
		}
	}
	affected, err = do(idempotency.NewContext(ctx, nil), o.UpTo(uint64(agreed)))
	switch missing := errors.Is(err, cluster.ErrNotFound); {
	case missing && !first: // the interrupted attempt may have done the work
		return 0, nil
	case missing:
		_, _, _ = agree(request, notFound)
	case err == nil:
		_, _, _ = agree(request, int64(affected))
	}
	return affected, err
}
