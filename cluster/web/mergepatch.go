package web

import (
	"context"
	"net/http"
	"slices"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/mergeplan"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// mergePatch applies the JSON merge patch in the body as one write.
//
// The operations depend on the stored state: an object in the patch replaces an array, whereas
// cluster.Update merges it by index.
func (h *handler) mergePatch(ctx context.Context, c *call) error {
	patch, err := c.readValue(ctx)
	if err != nil {
		return err
	}
	if patch.Kind() != tree.Object {
		return h.write(ctx, c, http.StatusOK, cluster.Update(c.path, patch))
	}
	return h.writePlanned(ctx, c, patch, func(t *tree.Tree) mergeplan.Plan { return mergeplan.Merge(t, c.path, patch) })
}

// writePlanned makes a write of body that depends on the stored state. It plans the write on the local
// tree, and plans it again if a guard fails.
func (h *handler) writePlanned(ctx context.Context, c *call, body tree.Value, planOn func(*tree.Tree) mergeplan.Plan) error {
	// The plan may write only below the path, and its errors must reveal nothing to other callers.
	if err := c.require(Write, c.path); err != nil {
		return err
	}
	if err := body.ValidateAt(c.path); err != nil {
		return err
	}
	conditions, lifetimes, err := h.writeOptions(ctx, c)
	if err != nil {
		return err
	}
	t, err := h.read(ctx, options{})
	for err == nil {
		plan := planOn(t)
		var result cluster.Result
		result, err = h.commit(ctx, c, cluster.Transaction{
			If: conditions, Then: slices.Concat(plan.Operations, lifetimes), Else: []cluster.Op{},
		}, plan.Guards...)
		if err != nil {
			break
		}
		if !result.Else {
			return respond(c.w, http.StatusOK, api.WriteResult{Revision: result.Revision})
		}
		// A write decides the caller's own conditions, so that an idempotency key stores their failure.
		if len(conditions) > 0 {
			_, err = h.commit(ctx, c, cluster.Transaction{If: conditions})
		}
		if err == nil {
			t, err = h.node.ReadAt(ctx, result.Revision)
		}
	}
	return err
}
