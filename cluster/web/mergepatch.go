package web

import (
	"context"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/web/api"
	"example.com/gstate/tree"
)

// mergePatchType is the media type of a JSON merge patch (RFC 7396).
const mergePatchType = "application/merge-patch+json"

func isMergePatch(r *http.Request) bool {
	if r.Method != http.MethodPatch {
		return false
	}
	kind, _, err := mime.ParseMediaType(r.Header.Get("Content-Type"))
	return err == nil && kind == mergePatchType
}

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
	return h.writePlanned(ctx, c, patch, func(t *tree.Tree) mergePlan { return planMerge(t, c.path, patch) })
}

// writePlanned makes a write of body that depends on the stored state. It plans the write on the local
// tree, and plans it again if a guard fails.
func (h *handler) writePlanned(ctx context.Context, c *call, body tree.Value, planOn func(*tree.Tree) mergePlan) error {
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
			If: conditions, Then: slices.Concat(plan.operations, lifetimes), Else: []cluster.Op{},
		}, plan.guards...)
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

// maxMergeGuards keeps a plan's conditions well below the limit of a transaction.
const maxMergeGuards = 1024

// mergePlan is a write that has the effect of a request while its guards hold.
type mergePlan struct {
	guards     []cluster.Condition
	operations []cluster.Op
	// revision is that of the tree on which the plan is based.
	revision uint64
	// coarse replaces all guards with one that fails on any change to the item.
	coarse bool
}

// planMerge plans the object patch for the item at path. The size of the plan follows the patch,
// not the item, and writes to other members rarely invalidate it.
func planMerge(t *tree.Tree, path tree.Path, patch tree.Value) mergePlan {
	item, _ := t.Get(path)
	plan := mergePlan{revision: t.Revision()}
	if plan.build(path, item, patch); len(plan.guards) > maxMergeGuards && item.Exists() {
		plan = mergePlan{revision: t.Revision(), coarse: true, guards: []cluster.Condition{cluster.Unmodified(path, t.Revision())}}
		plan.build(path, item, patch)
	}
	return plan
}

func (p *mergePlan) build(path tree.Path, item tree.Item, patch tree.Value) {
	merge := cluster.Update
	if len(path) == 0 {
		merge = cluster.Set // the root cannot be updated
	}
	// The merge comes first, so that the deletions do not leave an object empty in between.
	if rest, ok := p.visit(path, item, patch); ok {
		p.operations = slices.Insert(p.operations, 0, merge(path, rest))
	}
}

// visit plans the deletions and replacements for an object in the patch. It returns the value that
// remains to be merged into item, if any.
func (p *mergePlan) visit(path tree.Path, item tree.Item, patch tree.Value) (rest tree.Value, ok bool) {
	switch {
	case !item.Exists():
		p.guard(cluster.Missing(path))
		return applyMergePatch(tree.NullValue(), patch), true
	case item.IsLeaf():
		p.guard(cluster.ItemUnmodified(path, p.revision))
		return applyMergePatch(tree.NullValue(), patch), true
	case item.Kind() == tree.Array:
		p.guard(cluster.ItemUnmodified(path, p.revision))
		p.operations = append(p.operations, cluster.Replace(path, applyMergePatch(tree.NullValue(), patch)))
		return tree.Value{}, false
	case len(path) > 0 && mayBecomeArray(item, patch):
		p.guard(cluster.Unmodified(path, p.revision))
		p.operations = append(p.operations, cluster.Replace(path, applyMergePatch(item.Value(), patch)))
		return tree.Value{}, false
	}
	p.guardObject(path, item, patch)
	members := map[string]tree.Value{}
	for key, value := range patch.Members() {
		child, exists := item.Child(key)
		switch value.Kind() {
		case tree.Null:
			if exists || !p.coarse {
				p.operations = append(p.operations, cluster.Delete(path.Child(key)))
			}
		case tree.Object:
			if rest, ok := p.visit(path.Child(key), child, value); ok {
				members[key] = rest
			}
		default:
			members[key] = value
		}
	}
	return tree.ObjectValue(members), true
}

// mayBecomeArray reports whether merging patch could turn an object into an array. An item that was
// written as an array reads as an object while it has gaps or other keys, but is an array again once
// its keys are 0 to n-1.
func mayBecomeArray(item tree.Item, patch tree.Value) bool {
	if _, hasOnlyIndexes := item.NextIndex(); hasOnlyIndexes {
		return true
	}
	// Other keys sort after the indexes.
	if last, ok := lastKey(item); !ok || !removes(patch, last) {
		return false
	}
	length := item.Len()
	for key, value := range patch.Members() {
		if _, exists := item.Child(key); exists && value.Kind() == tree.Null {
			length--
		} else if !exists && value.Kind() != tree.Null {
			length++
		}
	}
	for i := range length {
		key := strconv.Itoa(i)
		_, stored := item.Child(key)
		if _, patched := patch.Get(key); removes(patch, key) || !stored && !patched {
			return false
		}
	}
	return true
}

func lastKey(item tree.Item) (string, bool) {
	for key := range item.ChildrenFrom(max(item.Len()-1, 0)) {
		return key, true
	}
	return "", false
}

func removes(patch tree.Value, key string) bool {
	value, ok := patch.Get(key)
	return ok && value.Kind() == tree.Null
}

// guardObject requires that item is still an object. One that keeps some child and has no element 0
// is neither a leaf nor an array, and that test lets other writers add and delete members.
func (p *mergePlan) guardObject(path tree.Path, item tree.Item, patch tree.Value) {
	last, hasChild := lastKey(item)
	switch _, hasZero := item.Child("0"); {
	case len(path) == 0: // the root is always an object
	case hasChild && !hasZero && !removes(patch, last):
		p.guard(cluster.Exists(path.Child(last)), cluster.Missing(path.Child("0")))
	default:
		p.guard(cluster.ItemUnmodified(path, p.revision))
	}
}

func (p *mergePlan) guard(conditions ...cluster.Condition) {
	if !p.coarse {
		p.guards = append(p.guards, conditions...)
	}
}

// applyMergePatch returns the result of patch on target, as defined in RFC 7396, section 2.
func applyMergePatch(target, patch tree.Value) tree.Value {
	if patch.Kind() != tree.Object {
		return patch
	}
	members := map[string]tree.Value{}
	if target.Kind() == tree.Object {
		maps.Insert(members, target.Members())
	}
	for key, value := range patch.Members() {
		if value.Kind() == tree.Null {
			delete(members, key)
		} else {
			members[key] = applyMergePatch(members[key], value)
		}
	}
	return tree.ObjectValue(members)
}
