package fsm

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// FollowRecipes lets a view predict which recipes an operation keeps, from the declarations of s.
//
// It is exported for gstate's own packages.
func (d *Draft) FollowRecipes(s State) { d.followed = s.declarations() }

// keptItems is a set of descendants of one item, as a trie. A key with an empty set is a member.
type keptItems map[string]keptItems

// with adds a relative path, unless the set has an ancestor of it, and returns the set.
func (k keptItems) with(path tree.Path) keptItems {
	if len(path) == 0 {
		return nil
	}
	if k == nil {
		k = keptItems{}
	}
	below, known := k[path[0]]
	if !known || len(below) > 0 {
		k[path[0]] = below.with(path[1:])
	}
	return k
}

// covers reports whether the set has a relative path, or an ancestor of it.
func (k keptItems) covers(path tree.Path) bool {
	for _, key := range path {
		below, known := k[key]
		if len(below) == 0 {
			return known
		}
		k = below
	}
	return false
}

// keptBy returns the items that o must leave alone. The error is ErrRecipeInUse if o would remove a sequence or progress instead.
func (d *Draft) keptBy(o *protocol.Operation) (keptItems, error) {
	// A revert has Spares or is staged, and has planned what happens to each recipe.
	if d.level < protocol.KeepLevel || !merges(o) && o.Kind != protocol.OpPut && o.Kind != protocol.OpReplace || o.Keeps == protocol.KeepNothing || o.Spares > 0 || d.staged {
		return nil, nil
	}
	index := d.declarations()
	if d.view && o.Keeps > 0 {
		index = d.followed
	}
	if o.Keeps == 0 && !index.anyBelow(o.Path) {
		return nil, nil
	}
	record, _ := d.edit.Get(o.Path)
	kept, err := keptIn(o, record, index, &d.cost)
	if d.view && errors.Is(err, protocol.ErrRecipeInUse) { // the declarations of a view may be newer than its tree
		err = nil
	}
	return kept, err
}

func merges(o *protocol.Operation) bool {
	return o.Kind == protocol.OpSet || o.Kind == protocol.OpUpdate
}

// keptIn is keptBy for the item at the path of o. With ErrRecipeInUse it returns the items that it has found.
func keptIn(o *protocol.Operation, record tree.Item, index declarations, cost *meter) (keptItems, error) {
	kept, err := keptChildren(o, record, cost)
	if err != nil {
		return nil, err
	}
	search := omissionSearch{cost: cost, record: record, kept: kept}
	for name, trie := range index.Children() {
		node, _ := descend(trie, o.Path)
		if node.Len() > 0 {
			search.operation, search.kind = *o, kindOfTrie(name)
			err = cmp.Or(err, search.visit(slices.Clip(o.Path), node, record, valueByKey(o), merges(o)))
		}
	}
	return search.kept, err
}

// putAround applies o without changing the kept items, as one put or delete for each other child of their
// ancestors. The journal and the lifetimes therefore need not know of Operation.Keeps.
func (d *Draft) putAround(o protocol.Operation, kept keptItems) error {
	undo, before := d.savepoint()
	record, _ := before.Get(o.Path) // the writes do not change this item
	var err error
	kept.yieldSteps(o.Path, record, o.Value, func(step protocol.Operation) bool {
		err = d.cost.spend(protocol.OperationCost + pathCost(step.Path))
		if err == nil {
			_, err = d.operate(step)
		}
		return err == nil
	})
	if err != nil {
		undo()
		return err
	}
	d.written = o.Path
	return nil
}

// yieldSteps yields the operations that store value in the object item at path, and leave the items of k alone.
// It returns false if yield has.
func (k keptItems) yieldSteps(path tree.Path, item tree.Item, value tree.Value, yield func(protocol.Operation) bool) bool {
	for key, child := range item.Children() {
		member, written := value.Get(key)
		below, keeps := k[key]
		more := true
		switch {
		case len(below) > 0:
			more = below.yieldSteps(path.Child(strings.Clone(key)), child, member, yield)
		case !keeps && !written:
			more = yield(protocol.Operation{Kind: protocol.OpDelete, Path: path.Child(strings.Clone(key))})
		}
		if !more {
			return false
		}
	}
	for key, member := range value.Members() {
		_, keeps := k[key]
		if !keeps && !yield(protocol.Operation{Kind: protocol.OpPut, Path: path.Child(key), Value: member}) {
			return false
		}
	}
	return true
}

// Steps returns the puts and deletes that have the effect of o on record, which is the item at its path, with the recipes of s.
// keeps is false if o would keep nothing there. Then there are no steps.
//
// It is exported for gstate's own packages.
func (s State) Steps(o *protocol.Operation, record tree.Item) (steps []protocol.Operation, keeps bool) {
	if !o.Keeps.Any() {
		return nil, false
	}
	kept, _ := keptIn(o, record, s.declarations(), new(meter)) // the state machine refuses o itself, if its level has that rule
	if len(kept) == 0 {
		return nil, false
	}
	kept.yieldSteps(o.Path, record, o.Value, func(step protocol.Operation) bool {
		steps = append(steps, step)
		return true
	})
	return steps, true
}

// inSteps returns operations with the steps of each put that keeps items, so that those items do not count as freed memory.
func (s State) inSteps(operations []protocol.Operation) []protocol.Operation {
	var expanded []protocol.Operation
	var last tree.Path // of the latest operation, if that was replaced
	for i := range operations {
		o := operations[i]
		if last != nil && o.OfWritten() {
			o.Path = last
		}
		if o.Kind != protocol.OpDeclare {
			last = nil
		}
		var steps []protocol.Operation
		keeps := false
		if o.Keeps.Any() {
			record, _ := s.Tree.Get(o.Path)
			steps, keeps = s.Steps(&o, record)
		}
		if keeps && expanded == nil {
			expanded = append(make([]protocol.Operation, 0, len(operations)+len(steps)), operations[:i]...)
		}
		if keeps {
			expanded, last = append(expanded, steps...), o.Path
		} else if expanded != nil {
			expanded = append(expanded, o)
		}
	}
	if expanded == nil {
		return operations
	}
	return expanded
}
