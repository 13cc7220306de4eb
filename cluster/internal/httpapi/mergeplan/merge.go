package mergeplan

import (
	"maps"
	"slices"
	"strconv"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// maxMergeGuards keeps a plan's conditions well below the limit of a transaction.
const maxMergeGuards = 1024

// Plan is a write that has the effect of a request while its guards hold.
type Plan struct {
	Guards     []cluster.Condition
	Operations []cluster.Op
	// Revision is that of the tree on which the plan is based.
	Revision uint64
	// coarse replaces all guards with one that fails on any change to the item.
	coarse bool
}

// Merge plans the object patch for the item at path. The size of the plan follows the patch,
// not the item, and writes to other members rarely invalidate it.
func Merge(t *tree.Tree, path tree.Path, patch tree.Value) Plan {
	item, _ := t.Get(path)
	plan := Plan{Revision: t.Revision()}
	plan.build(path, item, patch)
	if len(plan.Guards) > maxMergeGuards && item.Exists() {
		plan = Plan{Revision: t.Revision(), coarse: true, Guards: []cluster.Condition{cluster.Unmodified(path, t.Revision())}}
		plan.build(path, item, patch)
	}
	return plan
}

func (p *Plan) build(path tree.Path, item tree.Item, patch tree.Value) {
	merge := cluster.Update
	if len(path) == 0 {
		merge = cluster.Set // the root cannot be updated
	}
	// The merge comes first, so that the deletions do not leave an object empty in between.
	if rest, ok := p.visit(path, item, patch); ok {
		p.Operations = slices.Insert(p.Operations, 0, merge(path, rest))
	}
}

// visit plans the deletions and replacements for an object in the patch. It returns the value that
// remains to be merged into item, if any.
func (p *Plan) visit(path tree.Path, item tree.Item, patch tree.Value) (rest tree.Value, ok bool) {
	switch {
	case !item.Exists():
		p.guard(cluster.Missing(path))
		return applyPatch(tree.NullValue(), patch), true
	case item.IsLeaf():
		p.guard(cluster.ItemUnmodified(path, p.Revision))
		return applyPatch(tree.NullValue(), patch), true
	case item.Kind() == tree.Array:
		p.guard(cluster.ItemUnmodified(path, p.Revision))
		p.Operations = append(p.Operations, cluster.Replace(path, applyPatch(tree.NullValue(), patch)))
		return tree.Value{}, false
	case len(path) > 0 && mayBecomeArray(item, patch):
		p.guard(cluster.Unmodified(path, p.Revision))
		p.Operations = append(p.Operations, cluster.Replace(path, applyPatch(item.Value(), patch)))
		return tree.Value{}, false
	}
	p.guardObject(path, item, patch)
	members := map[string]tree.Value{}
	for key, value := range patch.Members() {
		child, exists := item.Child(key)
		switch value.Kind() {
		case tree.Null:
			if exists || !p.coarse {
				p.Operations = append(p.Operations, cluster.Delete(path.Child(key)))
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
func (p *Plan) guardObject(path tree.Path, item tree.Item, patch tree.Value) {
	last, hasChild := lastKey(item)
	switch _, hasZero := item.Child("0"); {
	case len(path) == 0: // the root is always an object
	case hasChild && !hasZero && !removes(patch, last):
		p.guard(cluster.Exists(path.Child(last)), cluster.Missing(path.Child("0")))
	default:
		p.guard(cluster.ItemUnmodified(path, p.Revision))
	}
}

func (p *Plan) guard(conditions ...cluster.Condition) {
	if !p.coarse {
		p.Guards = append(p.Guards, conditions...)
	}
}

// applyPatch returns the result of patch on target, as defined in RFC 7396, section 2.
func applyPatch(target, patch tree.Value) tree.Value {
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
			members[key] = applyPatch(members[key], value)
		}
	}
	return tree.ObjectValue(members)
}
