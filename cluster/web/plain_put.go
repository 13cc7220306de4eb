package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/internal/httpapi/mergeplan"
	"example.com/gstate/cluster/internal/shared/nodehook"
	"example.com/gstate/tree"
)

// plainPut serves a PUT that says neither merge=true nor merge=false. HTTP clients expect it to overwrite, and
// the Go client of v0.10.0 expects it to merge, so it is applied only if both have the same result.
func (h *handler) plainPut(ctx context.Context, c *call) error {
	value, err := c.readValue(ctx)
	if err != nil {
		return err
	}
	if !merges(c.path, value) {
		return adviseMerge(h.write(ctx, c, http.StatusOK, createOrOverwrite(c.path, value)))
	}
	var plan mergeplan.PutPlan
	err = h.writePlanned(ctx, c, value, func(t *tree.Tree) mergeplan.Plan {
		plan = mergeplan.Put(t, c.path, value)
		return plan.Plan
	})
	if !errors.Is(err, cluster.ErrExists) || !isFailedInsert(err) {
		return adviseMerge(err)
	}
	difference := "the item has content that the body omits"
	if plan.Difference != "" && c.rights(Read, c.path) { // a repeated request gets the stored refusal, whatever its own plan is
		difference = plan.Difference
	}
	return &cluster.Error{Operation: "put", Path: c.path, Revision: plan.Revision, Err: ambiguousPutError{difference, len(c.path) == 0}}
}

// merges reports whether a set of value at path keeps anything of an existing item.
func merges(path tree.Path, value tree.Value) bool {
	return value.Kind() == tree.Object || len(path) == 0 && value.Kind() == tree.Array
}

// createOrOverwrite is the operation of a plain PUT that has nothing to merge with. Set and Put then
// differ only below a leaf, which Set would destroy.
func createOrOverwrite(path tree.Path, value tree.Value) cluster.Op {
	if len(path) == 0 {
		return cluster.Set(path, value) // for its error
	}
	return cluster.Put(path, value)
}

// isFailedInsert tells the refusal of a PutPlan from a failed If-None-Match.
func isFailedInsert(err error) bool {
	failed, ok := errors.AsType[*cluster.Error](err)
	return ok && problemOf(failed).Condition == ""
}

// adviseMerge names the way out of a write that is refused because an ancestor is a leaf.
func adviseMerge(err error) error {
	if errors.Is(err, cluster.ErrWrongKind) && !errors.Is(err, nodehook.ErrRecipeInUse) && !errors.Is(err, nodehook.ErrInArray) && !errors.Is(err, nodehook.ErrProtected) {
		return fmt.Errorf("%w; merge=true replaces a leaf above the item, and merge=false does not", err)
	}
	return err
}

// ambiguousPutError is a cluster.ErrWrongKind, a code that clients of every release treat as a final
// failure.
type ambiguousPutError struct {
	// difference says how merging and overwriting differ.
	difference string
	atRoot     bool
}

func (e ambiguousPutError) Error() string {
	if e.atRoot {
		return e.difference + ": add merge=true to merge the body into the root, which cannot be overwritten"
	}
	return e.difference + ": add merge=true to merge the body into the item, or merge=false to overwrite the item"
}

func (ambiguousPutError) Unwrap() error { return cluster.ErrWrongKind }
