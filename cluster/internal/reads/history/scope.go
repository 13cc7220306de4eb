package history

import (
	"slices"

	"example.com/gstate/tree"
)

// Scope lists the roots of the subtrees that a reader needs. Nil means the whole tree.
type Scope []tree.Path

// wholeTree is the normal form of a nil Scope.
var wholeTree = Scope{nil}

// normal returns an equivalent scope that is sorted and not empty, and has no path below another.
func (s Scope) normal() Scope {
	switch len(s) {
	case 0:
		return wholeTree
	case 1:
		return s
	}
	var roots Scope
	for _, p := range slices.SortedFunc(slices.Values(s), slices.Compare[tree.Path]) {
		if len(roots) == 0 || !p.HasPrefix(roots[len(roots)-1]) {
			roots = append(roots, p)
		}
	}
	return roots
}

// The other methods require a normal scope.

// key returns a string that identifies the scope and is not empty.
func (s Scope) key() string {
	var key []byte
	for _, p := range s {
		key = tree.Internals.AppendPath(key, p)
	}
	return string(key)
}

// overlaps reports whether the item at p is in a subtree, or an ancestor of one.
func (s Scope) overlaps(p tree.Path) bool {
	i, _ := slices.BinarySearchFunc(s, p, slices.Compare[tree.Path])
	return i < len(s) && s[i].HasPrefix(p) || i > 0 && p.HasPrefix(s[i-1])
}

// noTree is the base of a tree that shares no memory.
var noTree = tree.New()

// items is a *tree.Tree or a *tree.Edit.
type items interface {
	Get(tree.Path) (tree.Item, bool)
}

// memory estimates the memory of the subtrees in t that other does not share. other may be noTree.
func (s Scope) memory(t, other items) (bytes int64) {
	for _, p := range s {
		item, _ := t.Get(p)
		shared, _ := other.Get(p)
		bytes += tree.Internals.MemoryBeyond(item, shared)
	}
	return bytes
}

// unchanged reports whether t proves that the subtrees have not changed since revision.
func (s Scope) unchanged(t *tree.Tree, revision uint64) bool {
	return !slices.ContainsFunc(s, func(p tree.Path) bool {
		item, exists := t.Get(p)
		return !exists || item.Newest() > revision
	})
}
