// Package sizes finds the subtrees that take the most memory.
package sizes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// Subtree is an item with its path and its tree.Internals.StoredMemory.
type Subtree struct {
	Path   tree.Path
	Item   tree.Item
	Memory int64
}

// Of measures the item at path.
func Of(path tree.Path, item tree.Item) Subtree {
	return Subtree{path, item, tree.Internals.StoredMemory(item)}
}

// Largest returns the n largest children of s, largest first and otherwise in key order. It visits every
// child, and holds at most 2n of them.
func (s Subtree) Largest(n int) []Subtree {
	if n == 0 {
		return nil
	}
	var kept []Subtree
	var floor int64
	for _, child := range s.Item.Children() {
		if next := Of(nil, child); next.Memory > floor {
			if kept = append(kept, next); len(kept) == 2*n {
				kept = keepLargest(kept, n)
				floor = kept[n-1].Memory
			}
		}
	}
	kept = keepLargest(kept, n)
	for i := range kept {
		kept[i].Path = s.Path.Child(kept[i].Item.Key())
	}
	return kept
}

func keepLargest(all []Subtree, n int) []Subtree {
	slices.SortStableFunc(all, func(a, b Subtree) int { return cmp.Compare(b.Memory, a.Memory) })
	return all[:min(len(all), n)]
}

const (
	// named is the number of subtrees in a summary, and namedDepth is their greatest depth.
	named, namedDepth = 3, 3
	// maxNamespace is the number of children above which an item is a collection of records.
	maxNamespace = 16
)

// Summary returns the few largest subtrees of t, none of which contains another. Many programs keep all
// data below one key, which would say nothing, so Summary looks inside a namespace that fills the tree.
func Summary(t *tree.Tree) []Subtree {
	root := Of(nil, t.Root())
	found := root.Largest(named)
	for len(found) > 0 {
		first := found[0]
		if len(first.Path) == namedDepth || first.Item.Len() > maxNamespace || first.Memory < root.Memory/4*3 {
			break
		}
		inside := first.Largest(named)
		if len(inside) == 0 || inside[0].Item.IsLeaf() {
			break
		}
		found = keepLargest(append(inside, found[1:]...), named)
	}
	return found
}

// SummaryText returns the Summary of t for a log line.
func SummaryText(t *tree.Tree) string {
	var parts []string
	for _, s := range Summary(t) {
		parts = append(parts, fmt.Sprintf("%.100s (%d bytes)", s.Path, s.Memory))
	}
	return strings.Join(parts, ", ")
}
