package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// shifts reports whether operations of this kind move the elements of an array to other keys.
func shifts(k protocol.OperationKind) bool {
	return k == protocol.OpRemoveAt || k == protocol.OpDifference
}

// nearPattern is nearQuota for patterns. Its steps are bounded by the length of the paths. Beyond that, it
// leaves the search to overPattern, whose work is charged.
func (d *Draft) nearPattern(operations []protocol.Operation, growth uint64) bool {
	patterns := d.currentRules().patterns
	if patterns == nil {
		return false
	}
	root, _ := d.edit.Get(nil)
	steps := MaxQuotas
	for i := range operations {
		o := &operations[i]
		steps += 2 * len(o.Path)
		if (o.Kind.Grows() || shifts(o.Kind)) && patterns.near(root, o.Path, growth, &steps) {
			return true
		}
	}
	return false
}

// near reports whether a write at path below item might exceed a pattern at or below n.
func (n *patternNode) near(item tree.Item, path tree.Path, growth uint64, steps *int) bool {
	if n == nil {
		return false
	}
	*steps--
	switch {
	case *steps < 0, exceededLimit(n.pattern.Quota, UsageOf(item), growth):
		return true
	case len(path) == 0:
		return len(n.keys) > 0 || n.wildcard != nil
	}
	child, _ := item.Child(path[0])
	return n.literal[path[0]].near(child, path[1:], growth, steps) || n.wildcard.near(child, path[1:], growth, steps)
}

// appendAdded appends the child that o has just added, if o does not name it.
func (d *Draft) appendAdded(added []scope, o *protocol.Operation) []scope {
	switch o.Kind {
	case protocol.OpCreate:
		return append(added, scope{d.written, o.Value})
	case protocol.OpAppend:
		array, _ := d.edit.Get(o.Path)
		for key := range array.ChildrenFrom(array.Len() - 1) {
			added = append(added, scope{o.Path.Child(key), o.Value})
		}
	}
	return added
}

// writtenScopes returns what the operations may have enlarged, given the result of appendAdded for them.
func writtenScopes(operations []protocol.Operation, added []scope) []scope {
	// A shift alone is a removal. Beside other writes, it may move what they have enlarged.
	adds := slices.ContainsFunc(operations, func(o protocol.Operation) bool { return o.Kind.Grows() && !shifts(o.Kind) })
	for i := range operations {
		switch o := &operations[i]; {
		case o.Kind == protocol.OpUnion && i > 0 && operations[i-1].Kind == protocol.OpUnion && operations[i-1].Path.Equal(o.Path):
		case o.Kind == protocol.OpUnion, shifts(o.Kind) && adds:
			added = append(added, subtreeScope(o.Path))
		case o.Kind == protocol.OpDifference:
			added = append(added, scope{path: o.Path})
		case o.Kind.Grows() && o.Kind != protocol.OpCreate && o.Kind != protocol.OpAppend:
			added = append(added, scope{o.Path, o.Value})
		}
	}
	return added
}

// checkQuotas checks applied operations against all quotas and patterns. added is the result of appendAdded
// for them. It returns the rejection if they fail; first and otherwise are as for protocol.QuotaAnswer.
func (d *Draft) checkQuotas(operations []protocol.Operation, added []scope, before tree.Mark, excused excuse, first int, otherwise bool) (rejection protocol.Answer, failed bool) {
	var err error
	over := d.overQuota(operations, before, excused)
	if over == nil && d.currentRules().patterns != nil {
		over, err = d.overPattern(writtenScopes(operations, added), before, excused)
	}
	switch {
	case over != nil:
		return protocol.QuotaAnswer(over, operations, first, otherwise), true
	case err != nil:
		return protocol.Answer{Code: protocol.CodeOf(err), At: uint32(first + len(operations)), Else: otherwise, Results: limitValue(err)}, true
	}
	return protocol.Answer{}, false
}

// overPattern is overQuota for the matches of patterns within scopes. It returns an error if the search exceeds MaxCost.
func (d *Draft) overPattern(scopes []scope, before tree.Mark, excused excuse) (over *QuotaError, err error) {
	rules := *d.currentRules()
	w := matchWalk{&d.cost, func(pattern protocol.PathQuota, path tree.Path, item tree.Item) bool {
		if exceededLimit(pattern.Quota, UsageOf(item), 0) && rules.governs(pattern, path, &d.cost) {
			pattern.Path = slices.Clone(path)
			over = d.unexcused(pattern, item, before, excused)
		}
		return over == nil
	}}
	root, _ := d.edit.Get(nil)
	for _, s := range scopes {
		finished := w.start(rules.patterns, root, s)
		if over != nil {
			return over, nil
		}
		if !finished {
			return nil, protocol.CostError(d.cost.spent)
		}
	}
	return nil, nil
}

// revertMatchCost is the budget that a revert has beyond MaxCost for each item below its path, to search for matches.
const revertMatchCost = 256
