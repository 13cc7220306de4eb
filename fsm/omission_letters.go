package fsm

import (
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// pointerPrefix begins the key of a queue's child that has the path of its dead letters, if that is not the default.
const pointerPrefix = "dead-at-"

// letterCost is the work of looking at an item that may be a dead letter.
const letterCost = 4 * protocol.LookupCost

// letterGuard applies the rule of omissionSearch to the dead letters that one queue stores at or below its path, but not
// at the default path. Letters elsewhere are ordinary data.
type letterGuard struct {
	*omissionSearch
	queue tree.Path
	// name is queue as text, as the letters have it in the field "queue".
	name string
}

// guardLetters returns ErrRecipeInUse if value would add or remove a dead letter of the recipe at path. With keep,
// which says that the recipe's own children are kept, a value without letters keeps them instead.
func (s *omissionSearch) guardLetters(path tree.Path, recipe tree.Item, value tree.Value, merged, keep bool) error {
	if s.kind != queueKind {
		return nil
	}
	s.cost.charge(pathCost(path))
	g := letterGuard{s, path, path.String()}
	for key, pointer := range recipe.ChildrenFromKey(pointerPrefix) {
		if !strings.HasPrefix(key, pointerPrefix) {
			break
		}
		text := textOf(pointer)
		err := s.cost.spend(protocol.LookupCost + int64(len(text))*protocol.ByteCost)
		if err != nil {
			return err
		}
		target, err := tree.ParsePath(text)
		if err != nil || !target.HasPrefix(path) {
			continue
		}
		remaining := value
		_, written := value.Get(key)
		if !written && !merged && !keep { // without their pointer, nothing would guard the letters from the next write
			remaining = tree.Value{}
		}
		err = g.checkPath(target, recipe, remaining, merged, keep)
		if err != nil {
			return err
		}
	}
	return g.checkReturning(recipe, value, true)
}

// checkReturning returns ErrRecipeInUse if value has a letter of the queue that item lacks. It cannot follow the
// pointers, because a pointer ends with its last letter. atQueue reports that item is the queue.
func (g letterGuard) checkReturning(item tree.Item, value tree.Value, atQueue bool) error {
	for key, member := range value.Members() {
		if member.Kind() != tree.Object || atQueue && ownsChild(queueKind, key) {
			continue
		}
		err := g.cost.spend(letterCost)
		if err != nil {
			return err
		}
		child, exists := item.Child(key)
		_, named := g.writesLetter(member)
		if named && !exists {
			return protocol.ErrRecipeInUse
		}
		if !named {
			err = g.checkReturning(child, member, false)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// checkPath is guardLetters for the target of one pointer. item and value are those at the queue's path.
func (g letterGuard) checkPath(path tree.Path, item tree.Item, value tree.Value, merged, keep bool) error {
	for _, key := range path[len(g.queue):] {
		member, written := value.Get(key)
		if merged && !written {
			return g.cost.spend(pathCost(path))
		}
		keep = keep && item.Kind() == tree.Object && (member.Kind() == tree.Object || member.Kind() == tree.Null)
		item, _ = item.Child(key)
		value, merged = member, merged && member.Kind() == tree.Object
	}
	err := g.cost.spend(pathCost(path) + int64(value.Len())*letterCost)
	if err != nil {
		return err
	}
	for key, member := range value.Members() {
		child, _ := item.Child(key)
		stored := g.isLetter(child)
		written, _ := g.writesLetter(member)
		mergesIntoLetter := stored && merged && member.Kind() == tree.Object
		if stored != written && !mergesIntoLetter {
			return protocol.ErrRecipeInUse
		}
		keep = keep && !written
	}
	if merged || item.Kind() != tree.Object {
		return nil
	}
	return g.keepOmitted(path, item, value, keep)
}

// keepOmitted adds the letters at path that value omits to the kept items, or without keep returns ErrRecipeInUse for them.
func (g letterGuard) keepOmitted(path tree.Path, item tree.Item, value tree.Value, keep bool) error {
	err := g.cost.spend(int64(item.Len()) * letterCost)
	if err != nil {
		return err
	}
	var omitted []string
	for key, child := range item.Children() {
		_, written := value.Get(key)
		if written && value.Kind() == tree.Object || !g.isLetter(child) {
			continue
		}
		if !keep {
			return protocol.ErrRecipeInUse
		}
		omitted = append(omitted, key)
	}
	below := path[len(g.operation.Path):]
	if len(omitted) > 0 && len(omitted) == item.Len() && isNothing(value) {
		g.kept = g.kept.with(below)
		return nil
	}
	err = g.cost.spend(int64(len(omitted)) * protocol.OperationCost)
	if err != nil {
		return err
	}
	for _, key := range omitted {
		g.kept = g.kept.with(below.Child(key))
	}
	return nil
}

// isLetter tells a dead letter from the other data at its path. The letters of early releases do not name their queue.
func (g letterGuard) isLetter(item tree.Item) bool {
	deliveries, _ := item.Child("deliveries")
	if !deliveries.IsLeaf() || !deliveries.Value().IsNumber() {
		return false
	}
	_, hasValue := item.Child("value")
	if hasValue {
		return true
	}
	queue, _ := item.Child("queue")
	return textOf(queue) == g.name
}

// writesLetter is isLetter for a value. named reports that the letter names the queue.
func (g letterGuard) writesLetter(value tree.Value) (letter, named bool) {
	deliveries, _ := value.Get("deliveries")
	if !deliveries.IsNumber() {
		return false, false
	}
	_, hasValue := value.Get("value")
	queue, _ := value.Get("queue")
	named = queue.Kind() == tree.String && queue.Str() == g.name
	return hasValue || named, named
}

// textOf returns the string that item holds, or "" for another kind.
func textOf(item tree.Item) string {
	if item.Kind() != tree.String {
		return ""
	}
	return item.Value().Str()
}
