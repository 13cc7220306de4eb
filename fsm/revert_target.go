package fsm

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// The holder of a lease relies on it until it expires, so a revert keeps every temporary item:
//
//	the past has, at the item's path                         result
//	nothing, null or an empty container, or those above it   the current item
//	the same item, which is ephemeral or a recipe's entry    the current item
//	the same item otherwise                                  its past value, with the current lease
//	other data, or a leaf or an array above it               the revert is refused
//
// The revert is also refused if a lock has taken the place of a past record. The lock would refuse every later
// caller once the record's fields were back.
//
// Unlike a restore, a revert never decides in favor of the data, because it can be repeated after the item
// is gone, or for the item's siblings.

// RevertTarget is the result of a revert that keeps the temporary items; see [Effects].Temporary.
type RevertTarget struct {
	// Tree has the item as the revert leaves it.
	Tree *tree.Tree
	// Temporary is the result of [State.Temporary] for the item.
	Temporary []tree.Path
	// Shared lists the temporary items at, below or above the item whose paths exist in the past too.
	Shared []tree.Path
	// Kept lists the sequences that the revert does not take back to the past; see [Class].
	Kept []Declaration
	// Obstacle, if not nil, names a temporary item or a recipe that has displaced past data in Tree. It wraps
	// [protocol.ErrWrongKind].
	Obstacle error
}

// RevertTarget returns past with the temporary items that s has at or below path. persists reports whether
// the revert makes an item that exists in both permanent again. RevertTarget takes time proportional to the
// number of lifetimes and recipes at or below path.
func (s State) RevertTarget(past *tree.Tree, path tree.Path, persists func(tree.Path) bool) (target RevertTarget) {
	edit := past.Edit()
	target.Kept, target.Obstacle = s.keepSequences(edit, path)
	var copied, queue tree.Path
	for _, item := range s.temporaryAround(path) {
		old, existed := past.Get(item.path)
		if existed {
			target.Shared = append(target.Shared, item.path)
		}
		if !item.path.HasPrefix(path) {
			continue
		}
		target.Temporary = append(target.Temporary, item.path)
		same := existed && old.Created() == item.created
		if copied != nil && item.path.HasPrefix(copied) || same && (persists(item.path) || !s.hasLiveHolder(item)) {
			continue
		}
		if !same {
			displaced := s.displacedBy(past.Get, item.path)
			if parent := item.path[:len(item.path)-1]; displaced == nil && !parent.Equal(queue) && parent.HasPrefix(path) && s.isQueued(item.path) {
				displaced, queue = s.firstRemovedChild(past, parent), parent
			}
			if displaced != nil && target.Obstacle == nil {
				target.Obstacle = fmt.Errorf("%w: the past value of %v cannot exist together with %v, which is leased or ephemeral; wait until that item is gone, remove it, or revert other paths",
					protocol.ErrWrongKind, displaced, item.path)
			}
		}
		target.Obstacle, copied = cmp.Or(target.Obstacle, s.copyWithAncestors(edit, item.path)), item.path
	}
	target.Tree = edit.Tree()
	return target
}

// Temporary returns the paths of the temporary items at or below path, sorted by [slices.Compare]. It takes
// time proportional to the number of lifetimes there, or of items below feature level 5.
func (s State) Temporary(path tree.Path) (paths []tree.Path) {
	for _, item := range s.temporaryAround(path) {
		if item.path.HasPrefix(path) {
			paths = append(paths, item.path)
		}
	}
	return paths
}

// temporaryAround returns the temporary items at, below or above path. Each is followed by its descendants.
func (s State) temporaryAround(path tree.Path) []lifetime {
	records, _ := s.Lives.Get(atRecords)
	var items []lifetime
	add := func(_ tree.Path, record tree.Item) {
		if !isTemporary(records, record) {
			return
		}
		if item := decodeLifetime(record); s.alive(item) {
			items = append(items, item)
		}
	}
	for n := range path {
		add(path[:n], s.recordAt(path[:n]))
	}
	root, _ := s.Tree.Get(path)
	visitRecords(records, path, root, add)
	slices.SortFunc(items, func(a, b lifetime) int { return slices.Compare(a.path, b.path) })
	return items
}

// hasLiveHolder reports whether a temporary item describes a running process, instead of being data with a TTL.
func (s State) hasLiveHolder(of lifetime) bool {
	record, _ := s.Lives.Get(tree.Path{indexRecords, of.key})
	item, _ := s.Tree.Get(of.path)
	exported := s.exportLifetime(record, of)
	return exported.session != 0 || s.preservesClaim(exported) || s.isRecipeEntry(of.path, item)
}

// isQueued reports whether the temporary item at path is in a container that has only the entries of a recipe.
func (s State) isQueued(path tree.Path) bool {
	if s.Level < protocol.DeclareLevel {
		return s.hasQueuedShape(path)
	}
	declaration, _ := s.Declared(path)
	return declaration.Class == protocol.ClassLive && len(declaration.Path) == len(path)-1
}

// firstRemovedChild returns the path of a child that the item at path has in past, but not in s, or nil. From
// NestingLevel on, waiters ignore such a child, so only the field of an earlier item counts.
func (s State) firstRemovedChild(past *tree.Tree, path tree.Path) tree.Path {
	old, _ := past.Get(path)
	now, _ := s.Tree.Get(path)
	for key, child := range old.Children() {
		if s.Level >= protocol.NestingLevel && (!child.IsLeaf() || old.Created() == now.Created()) {
			continue
		}
		if _, exists := now.Child(key); !exists {
			return path.Child(key)
		}
	}
	return nil
}

// displacedBy returns the path of the data in past that cannot exist together with the item that s has at
// path, or nil.
func (s State) displacedBy(past func(tree.Path) (tree.Item, bool), path tree.Path) tree.Path {
	for n := 1; n <= len(path); n++ {
		old, _ := past(path[:n])
		switch {
		case !hasData(old):
			return nil
		case n == len(path):
			if now, _ := s.Tree.Get(path); differ(old, now) {
				return path
			}
		case old.IsLeaf(), old.Kind() == tree.Array && !isArrayIndex(path[n]):
			return path[:n]
		}
	}
	return nil
}

// hasData reports whether item exists, and is neither null nor an empty container.
func hasData(item tree.Item) bool {
	return item.Len() > 0 || item.IsLeaf() && item.Kind() != tree.Null
}

func isArrayIndex(key string) bool {
	index, err := strconv.ParseUint(key, 10, 63)
	return err == nil && strconv.FormatUint(index, 10) == key
}

// copyWithAncestors copies the item at path to edit. An ancestor that is missing or a leaf there gets its
// kind from s.
func (s State) copyWithAncestors(edit *tree.Edit, path tree.Path) error {
	for n := 1; n < len(path); n++ {
		if above, exists := edit.Get(path[:n]); exists && !above.IsLeaf() {
			continue
		}
		empty := tree.ObjectValue(nil)
		if now, _ := s.Tree.Get(path[:n]); now.Kind() == tree.Array {
			empty = tree.ArrayValue()
		}
		if err := edit.Set(path[:n], empty); err != nil {
			return err
		}
	}
	if !s.copyItem(edit, path) {
		return fmt.Errorf("%w: cannot keep the leased or ephemeral item %v", protocol.ErrWrongKind, path)
	}
	return nil
}
