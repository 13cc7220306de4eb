package watch

import (
	"slices"

	"example.com/gstate/tree"
)

// changedEntry is what tree.Route.KeyChanges yields for one entry.
type changedEntry struct {
	path     tree.Path
	from, to []uint64
	large    bool
	// change is the position, in its batch, of the change that has written the entry.
	change int
}

// examineBatch is like examine for each change of one applied batch, given only the trees around the batch. Those
// suffice if each change writes another child of the collection, and rebuilding the trees in between would cost
// as much as applying the batch. Otherwise examineBatch does nothing and returns false.
func examineBatch(changes []routedChange, before, after *tree.Tree, touched []*watchedQuery) (_ []*watchedQuery, done bool) {
	x := changes[0].routers[0]
	collection, _ := before.Get(x.path)
	if collection.Kind() != tree.Object { // the elements of an array can move
		return touched, false
	}
	depth, writers := len(x.path), make(map[string]int, len(changes))
	for i, change := range changes {
		if len(change.routers) > 1 || change.routers[0] != x || change.Opaque || len(change.Effects().Expelled) > 0 {
			return touched, false
		}
		for _, write := range change.needed {
			if len(write.Path) <= depth || !write.Path.HasPrefix(x.path) {
				return touched, false
			}
			if writer, written := writers[write.Path[depth]]; written && writer != i {
				return touched, false
			}
			writers[write.Path[depth]] = i
		}
	}
	entries, attributed := make([]changedEntry, 0, len(writers)), true
	replaced := x.axis.KeyChanges(before, after, func(entry tree.Path, from, to []uint64, large bool) {
		writer, written := 0, false
		if len(entry) > depth {
			writer, written = writers[entry[depth]]
		}
		if attributed = attributed && written; attributed {
			entries = append(entries, changedEntry{slices.Clone(entry), slices.Clone(from), slices.Clone(to), large, writer})
		}
	})
	if replaced || !attributed {
		return touched, false
	}
	slices.SortStableFunc(entries, func(a, b changedEntry) int { return a.change - b.change })
	for _, entry := range entries {
		touched = x.examineEntry(changes[entry.change], entry, nil, touched)
	}
	return touched, true
}
