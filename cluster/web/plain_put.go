package web

import (
	"context"
	"errors"
	"fmt"
	"net/http"

	"example.com/gstate/cluster"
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
	var plan putPlan
	err = h.writePlanned(ctx, c, value, func(t *tree.Tree) mergePlan {
		plan = planPut(t, c.path, value)
		return plan.mergePlan
	})
	if !errors.Is(err, cluster.ErrExists) || !isFailedInsert(err) {
		return adviseMerge(err)
	}
	difference := "the item has content that the body omits"
	if plan.difference != "" && c.rights(Read, c.path) { // a repeated request gets the stored refusal, whatever its own plan is
		difference = plan.difference
	}
	return &cluster.Error{Operation: "put", Path: c.path, Revision: plan.revision, Err: ambiguousPutError{difference, len(c.path) == 0}}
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

// isFailedInsert tells the refusal of a putPlan from a failed If-None-Match.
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

// putPlan is the write of a plain PUT. If merging and overwriting differ, its operation fails with
// cluster.ErrExists. A refusal is thus decided in the log too, and an idempotency key stores it.
type putPlan struct {
	mergePlan
	// difference describes what a merge would keep. It is empty if the write may proceed.
	difference string
}

// planPut plans a plain PUT of a value that merges. Its guards depend only on the keys of the stored
// objects, so writers that change their values do not invalidate it.
func planPut(t *tree.Tree, path tree.Path, value tree.Value) putPlan {
	plan := putPlan{revision: t.Revision()}
	item, exists := t.Get(path)
	if !exists {
		plan.guards, plan.operations = []cluster.Condition{cluster.Missing(path)}, []cluster.Op{cluster.Put(path, value)}
		return plan
	}
	if plan.agrees(t, path, item, value) {
		plan.operations = []cluster.Op{cluster.Set(path, value)}
	}
	if len(plan.guards) > maxMergeGuards {
		plan.guards = []cluster.Condition{cluster.Unmodified(path, plan.revision)}
	}
	if plan.difference != "" && len(path) > 0 { // the caller may be unable to write the omitted item alone
		plan.operations = []cluster.Op{cluster.Insert(path, nil)}
	}
	return plan
}

// agrees reports whether merging value into item gives exactly value. If not, it makes the plan a refusal.
func (p *putPlan) agrees(t *tree.Tree, path tree.Path, item tree.Item, value tree.Value) bool {
	unchanged := cluster.ItemUnmodified(path, p.revision)
	for key := range item.Children() {
		_, given := value.Get(key)
		if !given {
			omitted := path.Child(key)
			return p.refuse(omitted, cluster.Exists(omitted), "the body omits %v")
		}
	}
	if staysArray(t, path, item, value) {
		return p.refuse(path, unchanged, "the body has an object for the array %v")
	}
	p.guards = append(p.guards, unchanged)
	for key, child := range item.Children() {
		member, _ := value.Get(key)
		if member.Kind() == tree.Object && !p.agrees(t, path.Child(key), child, member) {
			return false
		}
	}
	return true
}

func (p *putPlan) refuse(path tree.Path, guard cluster.Condition, format string) bool {
	p.difference = fmt.Sprintf(format, path)
	p.guards, p.operations = []cluster.Condition{guard}, []cluster.Op{cluster.Insert(path, nil)}
	return false
}

// staysArray reports whether merging the object value into item, by index, gives an array.
func staysArray(t *tree.Tree, path tree.Path, item tree.Item, value tree.Value) bool {
	_, isArray := item.NextIndex()
	if !isArray {
		return false
	}
	edit := t.Edit()
	err := edit.Set(path, value)
	merged, _ := edit.Get(path)
	return err == nil && merged.Kind() == tree.Array
}
