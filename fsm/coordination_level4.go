package fsm

import (
	"slices"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// This file is frozen. It has the rule by which feature level 4 recognizes the writes and entries of
// recipes: by their shapes, which are the layouts of the releases up to that level. It serves only to
// replay level 4, and to run a cluster that is still below DeclareLevel. From that level on, recipes
// declare their paths; see coordination.go.

const (
	// maxEntryItems and maxEntryBytes bound the value of an entry, such as a member's data.
	maxEntryItems, maxEntryBytes = 256, 16 << 10
	// minTokenLength is the length of a result of crypto/rand.Text, which a later Go may increase.
	minTokenLength, maxTokenLength = 26, 64
)

// coordinationByShape reports whether t is a write of a recipe, other than Queue.Put and Counter.Add, or
// only sets a quota. It does not set Coordination.Memory.
//
// Such a write has a step that recipeStep recognizes. Besides, it may only remove items, set
// lifetimes, and write one integer: a task's deliveries or a semaphore's limit.
func coordinationByShape(t protocol.Transaction) (_ Coordination, ok bool) {
	if t.HasElse {
		return Coordination{}, false
	}
	var container tree.Path
	integers := 0
	for i, o := range t.Operations {
		switch step, entry := recipeStep(t, i); {
		case entry:
			parent := o.Path[:len(o.Path)-1]
			if container != nil && !container.Equal(parent) {
				return Coordination{}, false
			}
			container, ok = parent, true
		case step:
			ok = true
		case o.Kind == protocol.OpRemove, o.Kind == protocol.OpDelete, o.Kind == protocol.OpExpire, o.Kind == protocol.OpKeepWhile, o.Kind == protocol.OpDeleteWhenEmpty:
		case o.Kind.Grows() && o.Value.Kind() == tree.Int && integers == 0:
			integers++
		default:
			return Coordination{}, false
		}
	}
	return Coordination{Container: container, Quarters: 4}, ok
}

// recipeStep reports whether operation i is characteristic of a recipe, and whether it adds an entry.
func recipeStep(t protocol.Transaction, i int) (step, entry bool) {
	o, next := t.Operations[i], protocol.Operation{}
	if i+1 < len(t.Operations) {
		next = t.Operations[i+1]
	}
	requires := func(kind protocol.ConditionKind, match func(protocol.Condition) bool) bool {
		return slices.ContainsFunc(t.Conditions, func(c protocol.Condition) bool { return c.Kind == kind && match(c) })
	}
	switch key := keyAbove(o.Path, 0); {
	case o.Kind == protocol.OpInsert && next.Kind == protocol.OpExpire:
		owner, _ := o.Value.Get("owner")
		last := t.Operations[len(t.Operations)-1]
		plain := o.Value.Bool() && last.Kind == protocol.OpDeleteWhenEmpty && len(last.Path) == len(o.Path)-1 && o.Path.HasPrefix(last.Path)
		entry = (next.OfWritten() || next.Path.Equal(o.Path)) && isEntry(o.Path, owner, plain) && fitsEntry(o.Value)
		return entry, entry
	case o.Kind == protocol.OpInsert && next.Kind == protocol.OpRemove: // a task becomes a dead letter
		step = keyAbove(next.Path, 0) == key && keyAbove(next.Path, 1) == "tasks" &&
			requires(protocol.CondEquals, func(c protocol.Condition) bool { return c.Path.Equal(next.Path.Child("deliveries")) })
	case o.Kind == protocol.OpInsert && next.Kind == protocol.OpKeepWhile: // an instance claims a partition
		entry = next.Path.Equal(o.Path) && isClaim(o.Path, o.Value, next.Keeper)
		return entry, entry
	case (o.Kind == protocol.OpPut || o.Kind == protocol.OpSet || o.Kind == protocol.OpReplace) && key == "status": // a schedule records a firing
		running := func(c protocol.Condition) bool { return c.Path.Equal(o.Path[:len(o.Path)-1].Child("running")) }
		step = (requires(protocol.CondHeld, running) || requires(protocol.CondMissing, running)) && fitsEntry(o.Value)
	case o.Kind == protocol.OpReplace && key == "data": // a member refreshes its entry
		step = requires(protocol.CondEquals, func(c protocol.Condition) bool { return keyAbove(c.Path, 0) == "owner" && isToken(c.Value.Str()) }) && fitsEntry(o.Value)
	case o.Kind == protocol.OpSet && key == "cursor" && o.Value.Kind() == tree.Int: // a reaction's active instance stores its progress
		step = requires(protocol.CondHeld, func(c protocol.Condition) bool { return keyAbove(c.Path, 1) == "line" && isToken(keyAbove(c.Path, 0)) })
	case o.Kind == protocol.OpAdd && len(t.Operations) == 1: // an ID generator reserves a block
		step = requires(protocol.CondMissing, func(c protocol.Condition) bool { return len(c.Path) == 1 && isToken(c.Path[0]) })
	case o.Kind == protocol.OpHoldHistory, o.Kind == protocol.OpQuota: // a consumer registers its cursor, or an operator stops a producer
		step = len(t.Operations) == 1
	}
	return step, false
}

// isEntry reports whether a leased item at path, with the given field "owner", is an entry of a recipe: a
// place in the wait queue of a lock or barrier, a member's registration, or the claim of a task. plain
// reports that its value is true and its parent is deleted when empty. That is the lock which the manual
// describes for HTTP clients, whose keys have no fixed form.
func isEntry(path tree.Path, owner tree.Value, plain bool) bool {
	key := keyAbove(path, 0)
	return len(path) > 1 && (plain || isToken(key) || isToken(owner.Str()) || keyAbove(path, 1) == "taken" && isCreatedKey(key))
}

// isClaim reports whether the item at path, with the given value and keeper, is the claim of a partition:
// owners.N = NAME, kept while its sibling instances.NAME exists.
func isClaim(path tree.Path, value tree.Value, keeper tree.Path) bool {
	return len(path) > 2 && keyAbove(path, 1) == "owners" && value.Kind() == tree.String &&
		keeper.Equal(path[:len(path)-2].Child("instances").Child(value.Str()))
}

func fitsEntry(v tree.Value) bool {
	size := v.Size()
	return size.Items <= maxEntryItems && size.Bytes+size.LinkBytes <= maxEntryBytes
}

// keyAbove returns the key that is the given number of levels above the end of path, or "".
func keyAbove(path tree.Path, levels int) string {
	if levels >= len(path) {
		return ""
	}
	return path[len(path)-1-levels]
}

// isToken reports whether text can be a result of crypto/rand.Text.
func isToken(text string) bool {
	if len(text) < minTokenLength || len(text) > maxTokenLength {
		return false
	}
	for _, c := range []byte(text) {
		if (c < 'A' || c > 'Z') && (c < '2' || c > '7') {
			return false
		}
	}
	return true
}

// isCreatedKey reports whether key has the length and the separator of a key that OpCreate generates.
func isCreatedKey(key string) bool {
	const revisionDigits, counterDigits = 16, 4
	return len(key) == revisionDigits+1+counterDigits && key[revisionDigits] == '-'
}

// hasEntryShape is isEntry for the leased item at path.
func (s State) hasEntryShape(path tree.Path, item tree.Item) bool {
	owner, _ := item.Child("owner")
	return isEntry(path, leafValue(owner), leafValue(item).Bool() && s.DeletedWhenEmpty(path[:len(path)-1]))
}

// hasQueuedShape reports whether the temporary item at path looks like a place in the wait queue of a lock.
func (s State) hasQueuedShape(path tree.Path) bool {
	item, _ := s.Tree.Get(path)
	return isEntry(path, tree.Value{}, leafValue(item).Bool()) && s.DeletedWhenEmpty(path[:len(path)-1])
}

// leafValue returns the value of a leaf, and null for any other item.
func leafValue(item tree.Item) tree.Value {
	if !item.IsLeaf() {
		return tree.Value{}
	}
	return item.Value()
}
