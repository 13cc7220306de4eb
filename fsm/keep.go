package fsm

import (
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// A value that overwrites a record would also remove the recipes inside it. From KeepLevel on, an operation that stores
// a value is refused if that value omits or lowers a sequence, or omits a task of a queue, strictly below the operation's path.
// Operation.Keeps selects another outcome.

// Keep says what an [OpPut] or an [OpReplace] does with stored items that its value omits. With 0, it deletes them, but
// fails instead of deleting or lowering a sequence, or deleting a task. Any other value requires [KeepLevel].
//
// It is exported for gstate's own packages.
type Keep uint8

const (
	// KeepRecipes leaves the sequences and queues inside a record alone, and does not lower a sequence. It applies
	// to those below a key that the value lacks, and to those whose parent the value has. Any other is within a part that
	// the caller has removed, and would bring that part back, so the operation fails as it does with 0.
	//
	// It is exported for gstate's own packages.
	KeepRecipes Keep = 1
	// KeepNothing deletes sequences and queues like other items, as an import does.
	//
	// It is exported for gstate's own packages.
	KeepNothing Keep = 2
)

// queueKind is the [Declaration].Kind of a queue.
const queueKind = "queue"

func (o *Operation) validateKeeps() error {
	if o.Keeps > KeepNothing || o.Spares > 0 || o.Kind != OpPut && o.Kind != OpReplace {
		return fmt.Errorf("%w: %v cannot keep items of class %d", tree.ErrInvalid, o.Kind, o.Keeps)
	}
	return nil
}

// FollowRecipes lets a view predict what [KeepRecipes] keeps, from the declarations of s.
//
// It is exported for gstate's own packages.
func (d *Draft) FollowRecipes(s State) {
	if s.Level >= KeepLevel {
		d.followed = s.declarations()
	}
}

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

// keptBy returns the items that o must leave alone. The error is errRecipeInUse if o would remove a sequence or tasks instead.
func (d *Draft) keptBy(o *Operation) (keptItems, error) {
	merged := o.Kind == OpSet || o.Kind == OpUpdate
	// A revert has Spares or is staged, and has planned what happens to each recipe.
	if d.level < KeepLevel || !merged && o.Kind != OpPut && o.Kind != OpReplace || o.Keeps == KeepNothing || o.Spares > 0 || d.staged {
		return nil, nil
	}
	index := d.declarations()
	if d.view && o.Keeps == KeepRecipes {
		index = d.followed
	}
	search := omissionSearch{draft: d}
	for name, trie := range index.Children() {
		node, _ := descend(trie, o.Path)
		if node.Len() == 0 {
			continue
		}
		search.operation, search.queues = *o, kindOfTrie(name) == queueKind
		search.record, _ = d.edit.Get(o.Path)
		err := search.visit(slices.Clip(o.Path), node, search.record, o.valueByKey(), merged)
		if err != nil && !d.view { // the declarations of a view may be newer than its tree
			return nil, err
		}
	}
	return search.kept, nil
}

// omissionSearch finds the sequences and queues that the value of an operation omits.
type omissionSearch struct {
	draft     *Draft
	operation Operation
	// record is the item at the operation's path.
	record tree.Item
	// queues reports that the current trie is one of queueKind.
	queues bool
	kept   keptItems
}

// visit examines the declarations at or below a node of a trie, whose item at path gets value. It may write to the
// spare capacity of path.
func (s *omissionSearch) visit(path tree.Path, node, item tree.Item, value tree.Value, merged bool) error {
	err := s.draft.cost.spend(lookupCost)
	if err != nil || !item.Exists() {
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
	case class == ClassSequence && item.IsLeaf() && item.Value().IsNumber():
		if value.IsNumber() && tree.CompareNumbers(value, item.Value()) >= 0 || s.keep(path) {
			return s.draft.cost.spend(pathCost(path))
		}
		return errRecipeInUse
	case class != ClassProgress || !s.queues || item.Len() == 0:
		return nil
	case (value.Kind() == tree.Null || value.Kind() == tree.Object && value.Len() == 0) && s.keep(path):
		return s.draft.cost.spend(pathCost(path))
	}
	return s.checkTasks(item, value, merged)
}

// checkTasks returns errRecipeInUse if value omits a task of queue.
func (s *omissionSearch) checkTasks(queue tree.Item, value tree.Value, merged bool) error {
	if merged {
		for key, member := range value.Members() {
			if member.Kind() == tree.Object {
				continue // it is merged too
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
		member, _ := value.Get(key)
		err := s.checkRecords(child, member)
		if err != nil {
			return err
		}
	}
	return nil
}

// checkRecords returns errRecipeInUse if value omits a descendant of item that has children. The state machine does not know
// the keys of a queue, so it takes all of those for tasks. A pause and flat data beside the tasks do not count.
func (s *omissionSearch) checkRecords(item tree.Item, value tree.Value) error {
	err := s.draft.cost.spend(lookupCost)
	if err != nil || item.Count() == item.Len() {
		return err
	}
	for key, child := range item.Children() {
		member, _ := value.Get(key)
		if child.Len() > 0 && member.Kind() != tree.Object && member.Kind() != tree.Array {
			return errRecipeInUse
		}
		err = s.checkRecords(child, member)
		if err != nil {
			break
		}
	}
	return err
}

// keep adds the recipe at path to the kept items, and reports false if KeepRecipes does not apply to it.
func (s *omissionSearch) keep(path tree.Path) bool {
	if s.operation.Keeps != KeepRecipes {
		return false
	}
	below, item, value := path[len(s.operation.Path):], s.record, s.operation.Value
	_, written := value.Get(below[0])
	for i, key := range below {
		if item.Kind() != tree.Object || value.Kind() != tree.Object && (written || i == 0) {
			return false
		}
		item, _ = item.Child(key)
		value, _ = value.Get(key)
	}
	s.kept = s.kept.with(below)
	return true
}

// putAround applies o without changing the kept items, as one put or delete for each other child of their
// ancestors. The journal and the lifetimes therefore need not know of Operation.Keeps.
func (d *Draft) putAround(o Operation, kept keptItems) error {
	undo, before := d.savepoint()
	record, _ := before.Get(o.Path)
	err := d.putChildren(o.Path, record, o.Value, kept)
	if err != nil {
		undo()
		return err
	}
	d.written = o.Path
	return nil
}

// putChildren is putAround for one object at path. item is that object at the savepoint, so the writes do not change it.
func (d *Draft) putChildren(path tree.Path, item tree.Item, value tree.Value, kept keptItems) error {
	for key, child := range item.Children() {
		member, written := value.Get(key)
		below, keeps := kept[key]
		var err error
		switch {
		case len(below) > 0:
			err = d.putChildren(path.Child(strings.Clone(key)), child, member, below)
		case !keeps && !written:
			err = d.operateStep(Operation{Kind: OpDelete, Path: path.Child(strings.Clone(key))})
		}
		if err != nil {
			return err
		}
	}
	for key, member := range value.Members() {
		if _, keeps := kept[key]; keeps {
			continue
		}
		err := d.operateStep(Operation{Kind: OpPut, Path: path.Child(key), Value: member})
		if err != nil {
			return err
		}
	}
	return nil
}

// operateStep pays for an operation that is not in the command, and applies it.
func (d *Draft) operateStep(o Operation) error {
	err := d.cost.spend(operationCost + pathCost(o.Path))
	if err == nil {
		_, err = d.operate(o)
	}
	return err
}

// pricedKind returns the kind of operation whose growth bounds that of o in s. A put that may keep recipes frees none of their memory.
func (s State) pricedKind(o *Operation) OperationKind {
	if o.Keeps == KeepRecipes && s.declarations().anyBelow(o.Path) {
		return OpSet
	}
	return o.Kind
}
