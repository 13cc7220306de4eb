package mergeplan

import (
	"fmt"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// PutPlan is the write of a plain PUT. If merging and overwriting differ, its operation fails with
// cluster.ErrExists. A refusal is thus decided in the log too, and an idempotency key stores it.
type PutPlan struct {
	Plan
	// Difference describes what a merge would keep. It is empty if the write may proceed.
	Difference string
}

// Put plans a plain PUT of a value that merges. Its guards depend only on the keys of the stored
// objects, so writers that change their values do not invalidate it.
func Put(t *tree.Tree, path tree.Path, value tree.Value) PutPlan {
	plan := PutPlan{Revision: t.Revision()}
	item, exists := t.Get(path)
	if !exists {
		plan.Guards, plan.Operations = []cluster.Condition{cluster.Missing(path)}, []cluster.Op{cluster.Put(path, value)}
		return plan
	}
	if plan.agrees(t, path, item, value) {
		plan.Operations = []cluster.Op{cluster.Set(path, value)}
	}
	if len(plan.Guards) > maxMergeGuards {
		plan.Guards = []cluster.Condition{cluster.Unmodified(path, plan.Revision)}
	}
	if plan.Difference != "" && len(path) > 0 { // the caller may be unable to write the omitted item alone
		plan.Operations = []cluster.Op{cluster.Insert(path, nil)}
	}
	return plan
}

// agrees reports whether merging value into item gives exactly value. If not, it makes the plan a refusal.
func (p *PutPlan) agrees(t *tree.Tree, path tree.Path, item tree.Item, value tree.Value) bool {
	unchanged := cluster.ItemUnmodified(path, p.Revision)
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
	p.Guards = append(p.Guards, unchanged)
	for key, child := range item.Children() {
		member, _ := value.Get(key)
		if member.Kind() == tree.Object && !p.agrees(t, path.Child(key), child, member) {
			return false
		}
	}
	return true
}

func (p *PutPlan) refuse(path tree.Path, guard cluster.Condition, format string) bool {
	p.Difference = fmt.Sprintf(format, path)
	p.Guards, p.Operations = []cluster.Condition{guard}, []cluster.Op{cluster.Insert(path, nil)}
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
