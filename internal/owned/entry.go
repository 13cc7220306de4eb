package owned

import (
	"time"

	"example.com/gstate/tree"
)

// Lifetimes reports the present lifetimes of items, as a cluster.Node does.
type Lifetimes interface {
	Lease(tree.Path) (time.Duration, bool)
	Owners(tree.Path) (ephemeral, dependent bool)
	Tree() *tree.Tree
}

// IsEntry reports whether child, a present or former child of lock, is a holder or a waiter. An entry is a child
// with a lease or an owner. Any other child is data, a nested recipe or a copy of an entry.
func IsEntry(node Lifetimes, lock tree.Path, child tree.Item) bool {
	path, before := lock.Child(child.Key()), node.Tree()
	if _, leased := node.Lease(path); leased {
		return true
	}
	if ephemeral, dependent := node.Owners(path); ephemeral || dependent {
		return true
	}
	// The lack of a lifetime counts only if the node had the child throughout. It may have just deleted the child,
	// or lag behind the node from which a wrapper has read it.
	first, _ := before.Get(path)
	last, _ := node.Tree().Get(path)
	permanent := first.Created() == child.Created() && last.Created() == child.Created()
	return !permanent && MayHaveBeenEntry(child.Key(), child.IsLeaf())
}

// MayHaveBeenEntry replaces [IsEntry] for a deleted child, whose lifetime is gone. It errs toward true, because
// waiting for a deleted child costs nothing.
func MayHaveBeenEntry(key string, leaf bool) bool { return leaf || IsRandomKey(key) }

// LooksLikeEntry replaces [IsEntry] where lifetimes are not available, as in an imported file. It errs toward
// false, so that data is not taken for an entry.
func LooksLikeEntry(key string, leaf bool) bool { return leaf && IsRandomKey(key) }
