package nodeapi

import (
	"example.com/gstate/internal/owned"
	"example.com/gstate/tree"
)

// IsEntry reports whether child, a present or former child of lock, is a holder or a waiter, and not data or a nested
// recipe. Every child is if the node does not report leases, because waiting for too many is safe.
func (a *Adapter) IsEntry(lock tree.Path, child tree.Item) bool {
	random := owned.IsRandomKey(child.Key())
	if random && child.Kind() == tree.Bool || !a.Has.Leases || a.IsTemporary(lock.Child(child.Key())) {
		return true
	}
	if t := a.Tree(); t != nil {
		if now, _ := t.Get(lock.Child(child.Key())); now.Created() != child.Created() { // it is gone, with any lease
			return random || child.IsLeaf()
		}
	}
	return false
}

// IsTemporary reports whether the item at path has a lease or an owner.
func (a *Adapter) IsTemporary(path tree.Path) bool {
	if _, leased := a.Lease(path); leased {
		return true
	}
	ephemeral, dependent := a.Owners(path)
	return ephemeral || dependent
}
