package readset

import (
	"slices"

	"example.com/gstate/tree"
)

// Entries returns the sorted keys of the children of at whose earlier state can show after the writes. It reports false
// if they are too many for one condition each, or if they depend on the content of the children.
func Entries(at tree.Path, writes []Write) (keys []string, ok bool) {
	if keepsChildren(writes, at) {
		return nil, false
	}
	for key, hasPast := range writtenChildren(writes, at) {
		if hasPast {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	return keys, len(keys) <= maxSubtrees
}
