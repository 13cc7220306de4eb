package fsm

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// queueKind is the [Declaration].Kind of a queue.
const queueKind = "queue"

// pointerPrefix begins the key of a queue's child that has the path of its dead letters, if that is not the default.
const pointerPrefix = "dead-at-"

// ownsChild reports whether the child with the given key belongs to a recipe of ClassProgress. Any other child is
// ordinary data or another recipe. The lists decide how commands are applied, so a change needs a new feature level.
func ownsChild(kind, key string) bool {
	switch kind {
	case queueKind:
		return strings.HasPrefix(key, pointerPrefix) ||
			slices.Contains([]string{"tasks", "taken", "delayed", "sequence-tasks", "sequence-taken", "dead", "unique", "times", "queue-workers", PausedKey}, key)
	case "schedule":
		return slices.Contains([]string{"status", "running", PausedKey, "requested"}, key)
	case "reaction":
		return key == "line" || key == "cursor"
	}
	return true // a program's own recipe owns its whole subtree
}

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

// omissionSearch finds the sequences and the recipes of ClassProgress that the value of an operation omits.
type omissionSearch struct {
	cost      *meter
	operation protocol.Operation
	// record is the item at the operation's path.
	record tree.Item
	// kind is that of the current trie.
	kind string
	kept keptItems
}

// visit examines the declarations at or below a node of a trie, whose item at path gets value. It may write to the
// spare capacity of path.
func (s *omissionSearch) visit(path tree.Path, node, item tree.Item, value tree.Value, merged bool) error {
	err := s.cost.spend(protocol.LookupCost)
	if err != nil || !item.Exists() || s.kept.covers(path[len(s.operation.Path):]) {
		return err
	}
	merged = merged && value.Kind() == tree.Object
	if node.IsLeaf() {
		return s.visitRecipe(path, classOf(node), item, value, merged)
	}
	if merged {
		for key, member := range value.Members() {
			below, declared := node.Child(key)
			if declared && err == nil {
				child, _ := item.Child(key)
				err = s.visit(append(path, key), below, child, member, true)
			}
		}
		return err
	}
	for key, below := range node.Children() {
		child, _ := item.Child(key)
		member, _ := value.Get(key)
		err = s.visit(append(path, key), below, child, member, false)
		if err != nil {
			break
		}
	}
	return err
}

func (s *omissionSearch) visitRecipe(path tree.Path, class Class, item tree.Item, value tree.Value, merged bool) error {
	switch {
	case class == protocol.ClassSequence && item.IsLeaf() && item.Value().IsNumber():
		if value.IsNumber() && tree.CompareNumbers(value, item.Value()) >= 0 || s.keepWhole(path) {
			return s.cost.spend(pathCost(path))
		}
		return protocol.ErrRecipeInUse
	case class != protocol.ClassProgress || item.Len() == 0:
		return nil
	case s.writesOnlyOtherChildren(path, item, value) && s.mayKeep(path):
		return s.keepOwnedChildren(path, item)
	case (value.Kind() == tree.Null || value.Kind() == tree.Object && value.Len() == 0) && s.keepWhole(path):
		return s.cost.spend(pathCost(path))
	case s.kind != queueKind:
		return s.checkChildren(item, value, merged)
	}
	_, paused := item.Child(PausedKey)
	_, staysPaused := value.Get(PausedKey)
	if paused && !staysPaused && !merged {
		return protocol.ErrRecipeInUse
	}
	err := s.checkTasks(item, value, merged)
	if err != nil {
		return err
	}
	return s.checkAdded(item, value, 0)
}

// checkChildren returns ErrRecipeInUse if value would remove a child that recipe owns, such as the status of a schedule or the cursor of a reaction.
func (s *omissionSearch) checkChildren(recipe tree.Item, value tree.Value, merged bool) error {
	if merged {
		return nil
	}
	for key := range recipe.Children() {
		_, written := value.Get(key)
		if !written && ownsChild(s.kind, key) {
			return protocol.ErrRecipeInUse
		}
	}
	return s.cost.spend(int64(recipe.Len()) * protocol.LookupCost)
}

// checkAdded returns ErrRecipeInUse if value has a task that item lacks, as a copy does whose task has finished or moved since.
// item is depth keys below a queue. A task is what checkRecords takes for one.
func (s *omissionSearch) checkAdded(item tree.Item, value tree.Value, depth int) error {
	for key, member := range value.Members() {
		if member.Kind() != tree.Object || member.Len() == 0 || depth == 0 && !ownsChild(queueKind, key) {
			continue
		}
		err := s.cost.spend(protocol.LookupCost)
		if err != nil {
			return err
		}
		child, exists := item.Child(key)
		if !exists && depth > 0 {
			return protocol.ErrRecipeInUse
		}
		err = s.checkAdded(child, member, depth+1)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkTasks returns ErrRecipeInUse if value omits a task of queue.
func (s *omissionSearch) checkTasks(queue tree.Item, value tree.Value, merged bool) error {
	if merged {
		for key, member := range value.Members() {
			if member.Kind() == tree.Object || !ownsChild(queueKind, key) { // an object is merged too
				continue
			}
			child, _ := queue.Child(key)
			err := s.checkRecords(child, member)
			if err != nil {
				return err
			}
		}
		return nil
	}
	for key, child := range queue.Children() {
		if !ownsChild(queueKind, key) {
			continue
		}
		member, _ := value.Get(key)
		err := s.checkRecords(child, member)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRecords returns ErrRecipeInUse if value omits a descendant of item that has children. item is at or below
// a child that a queue owns. The state machine does not know the layout there, so it takes all such descendants for tasks.
func (s *omissionSearch) checkRecords(item tree.Item, value tree.Value) error {
	err := s.cost.spend(protocol.LookupCost)
	if err != nil || item.Count() == item.Len() {
		return err
	}
	for key, child := range item.Children() {
		member, _ := value.Get(key)
		if child.Len() > 0 && member.Kind() != tree.Object && member.Kind() != tree.Array {
			return protocol.ErrRecipeInUse
		}
		err = s.checkRecords(child, member)
		if err != nil {
			break
		}
	}
	return err
}

// writesOnlyOtherChildren reports whether value is a struct's field at the path of recipe, and has only ordinary data.
// A value with any of the recipe's own keys is a copy of the recipe.
func (s *omissionSearch) writesOnlyOtherChildren(path tree.Path, recipe tree.Item, value tree.Value) bool {
	below := path[len(s.operation.Path):]
	builtIn := s.kind == queueKind || s.kind == "schedule" || s.kind == "reaction"
	if !s.keepsRecipes() || !builtIn || recipe.Kind() != tree.Object {
		return false
	}
	if value.Kind() == tree.Null {
		return hasField(&s.operation, below[0], s.cost)
	}
	s.cost.charge(int64(value.Len()) * protocol.LookupCost)
	for key := range value.Members() {
		if ownsChild(s.kind, key) {
			return false
		}
	}
	return value.Kind() == tree.Object
}

// keepOwnedChildren adds the children that the recipe at path owns to the kept items, so that the operation writes the others.
// That includes a child in which a queue stores dead letters.
func (s *omissionSearch) keepOwnedChildren(path tree.Path, recipe tree.Item) error {
	err := s.cost.spend(pathCost(path) + int64(recipe.Len())*protocol.LookupCost)
	if err != nil {
		return err
	}
	below := path[len(s.operation.Path):]
	for key, child := range recipe.Children() {
		if !ownsChild(s.kind, key) {
			continue
		}
		s.kept = s.kept.with(below.Child(key))
		if !strings.HasPrefix(key, pointerPrefix) || child.Kind() != tree.String {
			continue
		}
		pointer := child.Value().Str()
		err = s.cost.spend(int64(len(pointer)) * protocol.ByteCost)
		if err != nil {
			return err
		}
		letters, err := tree.ParsePath(pointer)
		if err == nil && len(letters) > len(path) && letters.HasPrefix(path) {
			s.kept = s.kept.with(below.Child(letters[len(path)]))
		}
	}
	return nil
}

func (s *omissionSearch) keepsRecipes() bool {
	return s.operation.Keeps == protocol.KeepRecipes || s.operation.Keeps == protocol.KeepObjects
}

// keepWhole adds the recipe at path to the kept items, and reports false if KeepRecipes does not apply to it.
func (s *omissionSearch) keepWhole(path tree.Path) bool {
	applies := s.mayKeep(path)
	if applies {
		s.kept = s.kept.with(path[len(s.operation.Path):])
	}
	return applies
}

// mayKeep reports whether KeepRecipes applies to the recipe at path.
func (s *omissionSearch) mayKeep(path tree.Path) bool {
	if !s.keepsRecipes() {
		return false
	}
	below, item, value := path[len(s.operation.Path):], s.record, s.operation.Value
	field := hasField(&s.operation, below[0], s.cost)
	for i, key := range below {
		if item.Kind() != tree.Object || value.Kind() != tree.Object && (field || i == 0) {
			return false
		}
		item, _ = item.Child(key)
		value, _ = value.Get(key)
	}
	return true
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
