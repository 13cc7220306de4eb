package fsm

import (
	"cmp"
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// queueKind is the [Declaration].Kind of a queue.
const queueKind = "queue"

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
		return cmp.Or(s.keepOwnedChildren(path, item), s.guardLetters(path, item, value, merged, true))
	case isNothing(value) && s.keepWhole(path):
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
	err = s.checkAdded(item, value, 0)
	if err != nil {
		return err
	}
	return s.guardLetters(path, item, value, merged, false)
}

// isNothing reports whether value is null or an empty object, as a field is that its struct has not filled.
func isNothing(value tree.Value) bool {
	return value.Kind() == tree.Null || value.Kind() == tree.Object && value.Len() == 0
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
		if member.Kind() != tree.Object || member.Len() == 0 || depth == 0 && !ownsChild(s.kind, key) {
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
			if member.Kind() == tree.Object || !ownsChild(s.kind, key) { // an object is merged too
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
		if !ownsChild(s.kind, key) {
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
func (s *omissionSearch) keepOwnedChildren(path tree.Path, recipe tree.Item) error {
	err := s.cost.spend(pathCost(path) + int64(recipe.Len())*protocol.LookupCost)
	if err != nil {
		return err
	}
	below := path[len(s.operation.Path):]
	for key := range recipe.Children() {
		if ownsChild(s.kind, key) {
			s.kept = s.kept.with(below.Child(key))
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
