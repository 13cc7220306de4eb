package nodeapi

import (
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// IsEntry is [owned.IsEntry]. Every child is an entry if the node does not report leases, because waiting for too many is safe.
func (a *Adapter) IsEntry(lock tree.Path, child tree.Item) bool {
	return !a.Has.Leases || owned.IsEntry(a.lifetimes, lock, child)
}

// lifetimes implements [owned.Lifetimes].
type lifetimes struct {
	leases
	owners
	local
}

// lifetimesOf takes the tree from any of the nodes. That bypasses no restriction, because IsEntry reads no value from it.
func (a *Adapter) lifetimesOf(nodes []any) owned.Lifetimes {
	for _, node := range nodes {
		if found, ok := node.(local); ok {
			return lifetimes{a.leases, a.owners, found}
		}
	}
	return a
}
