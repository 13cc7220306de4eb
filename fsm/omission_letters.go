package fsm

import (
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// pointerPrefix begins the key of a queue's child that has the path of its dead letters, if that is not the default.
const pointerPrefix = "dead-at-"

// letterCost is the work of looking at one child of a path with dead letters.
const letterCost = 8 * protocol.LookupCost

// isLetter tells a dead letter from the other data at its path. field looks up a child of an item or of a value.
func isLetter[T interface{ Kind() tree.Kind }](field func(string) (T, bool)) bool {
	deliveries, _ := field("deliveries")
	_, hasValue := field("value")
	_, hasQueue := field("queue")
	return (deliveries.Kind() == tree.Int || deliveries.Kind() == tree.Float) && (hasValue || hasQueue)
}

// followPointers calls guardLetters for each path of dead letters at or below a queue. Letters elsewhere are ordinary data.
func (s *omissionSearch) followPointers(path tree.Path, recipe tree.Item, value tree.Value, merged, keep bool) error {
	if s.kind != queueKind {
		return nil
	}
	for key := range value.Members() {
		if !strings.HasPrefix(key, pointerPrefix) {
			continue
		}
		_, stored := recipe.Child(key)
		if !stored { // the value is a copy, and the pointer has ended with the last of its letters
			return protocol.ErrRecipeInUse
		}
	}
	for key, pointer := range recipe.ChildrenFromKey(pointerPrefix) {
		if !strings.HasPrefix(key, pointerPrefix) {
			break
		}
		text := ""
		if pointer.Kind() == tree.String {
			text = pointer.Value().Str()
		}
		err := s.cost.spend(protocol.LookupCost + int64(len(text))*protocol.ByteCost)
		if err != nil {
			return err
		}
		target, err := tree.ParsePath(text)
		if err != nil || !target.HasPrefix(path) {
			continue
		}
		err = s.guardLetters(target, len(path), recipe, value, merged, keep)
		if err != nil {
			return err
		}
	}
	return nil
}

// guardLetters returns ErrRecipeInUse if value would add or remove a dead letter at path. If keep is set and value has
// no letter, it adds the letters to the kept items instead. item and value are those at the first depth keys of path.
func (s *omissionSearch) guardLetters(path tree.Path, depth int, item tree.Item, value tree.Value, merged, keep bool) error {
	for _, key := range path[depth:] {
		member, written := value.Get(key)
		if merged && !written {
			return s.cost.spend(pathCost(path))
		}
		keep = keep && item.Kind() == tree.Object && (member.Kind() == tree.Object || member.Kind() == tree.Null)
		item, _ = item.Child(key)
		value, merged = member, merged && member.Kind() == tree.Object
	}
	err := s.cost.spend(pathCost(path) + int64(value.Len())*letterCost)
	if err != nil {
		return err
	}
	for key, member := range value.Members() {
		child, _ := item.Child(key)
		stored, written := isLetter(child.Child), isLetter(member.Get)
		mergesIntoLetter := stored && merged && member.Kind() == tree.Object
		if stored != written && !mergesIntoLetter {
			return protocol.ErrRecipeInUse
		}
		keep = keep && !written
	}
	if merged || item.Kind() != tree.Object {
		return nil
	}
	err = s.cost.spend(int64(item.Len()) * letterCost)
	if err != nil {
		return err
	}
	below := path[len(s.operation.Path):]
	for key, child := range item.Children() {
		_, written := value.Get(key)
		if written || !isLetter(child.Child) {
			continue
		}
		if !keep {
			return protocol.ErrRecipeInUse
		}
		s.kept = s.kept.with(below.Child(key))
	}
	return nil
}
