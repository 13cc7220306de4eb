package commands

import (
	"errors"
	"slices"
	"strconv"

	"example.com/gstate/tree"
)

// hasGaps reports whether item is an array from which an inner element was removed.
func hasGaps(item tree.Item) bool {
	_, isArray := item.NextIndex()
	return isArray && item.Kind() != tree.Array
}

// closeGaps renumbers the arrays with gaps at and below item, which is at path in t, and the links
// into such arrays. It writes to edit, and returns the number of arrays. JSON could express a gap
// only as an object, which the array operations would reject after an import.
func closeGaps(edit *tree.Edit, t *tree.Tree, item tree.Item, path tree.Path) (closed int, err error) {
	if item.Kind() == tree.Link {
		return 0, edit.Replace(path, tree.LinkValue(renumbered(t, item.Value().Link())))
	}
	for key, child := range item.Children() {
		n, failed := closeGaps(edit, t, child, append(path, key))
		closed, err = closed+n, errors.Join(err, failed)
	}
	if err != nil || !hasGaps(item) {
		return closed, err
	}
	var elements []tree.Value
	array, _ := edit.Get(path)
	for _, element := range array.Children() {
		elements = append(elements, element.Value())
	}
	return closed + 1, edit.Replace(path, tree.ArrayValue(elements...))
}

// renumbered returns where a link's target is once the gaps in t are closed. A link into a gap
// must not come to name the next element, so it gets a key that no element has.
func renumbered(t *tree.Tree, target tree.Path) tree.Path {
	target, parent := slices.Clone(target), t.Root()
	for i, key := range target {
		child, exists := parent.Child(key)
		if hasGaps(parent) {
			if target[i] = strconv.Itoa(parent.Position(key)); !exists {
				target[i] = "removed"
			}
		}
		parent = child
	}
	return target
}
