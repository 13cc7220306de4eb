package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// maxNewDataCost is the cost of a command up to which its CondNoNewData conditions search: about a million children.
// A revert of a larger collection must stay possible beside a busy recipe, so the conditions hold beyond it.
const maxNewDataCost = MaxCost / 4

// evalNoNewData evaluates a CondNoNewData, whose item need not exist.
func (d *Draft) evalNoNewData(c protocol.Condition, item tree.Item) (code protocol.Code, detail uint64) {
	if c.Revision > d.edit.Revision() || d.hasNewData(d.removed.extensible(c.Path), item, c.Revision) {
		return protocol.CodeConflict, item.Newest()
	}
	return protocol.CodeOK, 0
}

// hasNewData reports whether item, which is at path, has data outside recipes that was written after revision. It may
// write to the spare capacity of path.
func (d *Draft) hasNewData(path tree.Path, item tree.Item, revision uint64) bool {
	if item.Newest() <= revision {
		return false
	}
	if item.Len() == 0 {
		return item.Kind() != tree.Object // a recipe can leave its parent empty
	}
	index := d.declarations()
	for key, child := range item.Children() {
		if d.cost.spent > maxNewDataCost {
			break
		}
		d.cost.charge(protocol.LookupCost)
		if child.Newest() <= revision {
			continue
		}
		at := append(path, key)
		d.cost.charge(int64(index.Len()) * pathCost(at))
		recipe, _ := index.covering(at)
		if (recipe.Class == protocol.ClassData || len(recipe.Path) < len(at)) && d.hasNewData(at, child, revision) {
			return true
		}
	}
	return false
}
