package watch

import "example.com/gstate/tree"

// UnchangedSince reports whether t alone shows that nothing at the given paths has changed after revision.
// It must not ask the history, or a consumer could search for the time at which a missing item was removed.
func UnchangedSince(t *tree.Tree, paths []tree.Path, revision uint64) bool {
	for _, path := range paths {
		if lastChange(t, path) > revision {
			return false
		}
	}
	return true
}

// lastChange returns a revision after which the item at path has not changed, appeared or vanished.
func lastChange(t *tree.Tree, path tree.Path) uint64 {
	item, _ := t.Get(nil)
	for _, key := range path {
		child, exists := item.Child(key)
		if !exists {
			return item.Modified()
		}
		item = child
	}
	return item.Newest()
}
