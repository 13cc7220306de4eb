package nodeapi

import (
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// IsEntry is [owned.IsEntry]. Every child is an entry if the node does not report leases, because waiting for too many is safe.
func (a *Adapter) IsEntry(lock tree.Path, child tree.Item) bool {
	return !a.Has.Leases || owned.IsEntry(a, lock, child)
}
