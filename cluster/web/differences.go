package web

import (
	"iter"

	"example.com/gstate/tree"
)

// listedDifferences is like [tree.DiffValues], but an array whose elements have moved is one difference. By index,
// the removal of its first element would read as an edit of every element, and the deletion of the last.
func listedDifferences(old, next tree.Item, path tree.Path) iter.Seq[tree.Change] {
	return func(yield func(tree.Change) bool) {
		var last tree.Change
		for change := range tree.DiffValues(old, next, path) {
			if last.Path != nil && change.Path.HasPrefix(last.Path) {
				continue // it is part of the array that was listed last
			}
			a, b := old, next
			for depth := len(path); depth < len(change.Path); depth++ {
				if depth > len(path) {
					a, _ = a.Child(change.Path[depth-1])
					b, _ = b.Child(change.Path[depth-1])
				}
				at := change.Path[:depth]
				examined := last.Path != nil && last.Path.HasPrefix(at)
				if !examined && a.Kind() == tree.Array && tree.Internals.ElementsMoved(a, b) {
					change = tree.Change{Path: append(tree.Path{}, at...), Old: a, New: b}
				}
			}
			last = change
			if !yield(change) {
				return
			}
		}
	}
}

// deletedBy counts the items that a difference deletes, without and with their descendants.
func deletedBy(change tree.Change) (entries, items int) {
	items = max(0, itemCount(change.Old)-itemCount(change.New))
	if !change.New.Exists() {
		return 1, items
	}
	return min(items, max(1, change.Old.Len()-change.New.Len())), items
}

// itemCount counts an item and its descendants.
func itemCount(item tree.Item) int {
	if !item.Exists() {
		return 0
	}
	return item.Count() + 1
}
