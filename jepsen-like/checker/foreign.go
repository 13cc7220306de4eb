package checker

import (
	"slices"
	"strings"

	"example.com/gstate/jepsen-like/history"
)

// Foreign is a subtree whose writes are not among the calls, because another checker covers them.
// The zero value means that there is none.
type Foreign struct {
	// Key is the subtree's key at the root.
	Key string
	// Least and Most bound the number of revisions that its changes took.
	Least, Most uint64
}

// others returns the changes outside the subtree.
func (f Foreign) others(changes []history.Change) []history.Change {
	if f.Key == "" {
		return changes
	}
	return slices.DeleteFunc(slices.Clone(changes), func(c history.Change) bool {
		return c.Path == f.Key || strings.HasPrefix(c.Path, f.Key+".")
	})
}
