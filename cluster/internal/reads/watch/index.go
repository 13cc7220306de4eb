package watch

import (
	"context"
	"iter"
	"slices"
	"sync"

	"example.com/gstate/tree"
)

// AddIndex maintains the result of an index query until remove is called.
func (r *Registry) AddIndex(query tree.Query) (remove func()) {
	r = r.indexes
	s, _ := r.Subscribe(context.Background(), query, Options{Role: View, index: true}) // never refused
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.indexes = append(r.mu.indexes, s)
	return sync.OnceFunc(func() { r.removeIndex(s) })
}

func (r *Registry) removeIndex(s *Subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.indexes = slices.DeleteFunc(r.mu.indexes, func(other *Subscriber) bool { return other == s })
	r.remove(s)
}

// IndexedAt returns the current tree and the indexes that may serve a search of the item at p, or nil if there
// are no indexes at all. It waits for no watch, and its time does not depend on the indexes of other items.
func (r *Registry) IndexedAt(p tree.Path) (*tree.Tree, []tree.Index) {
	return r.indexes.indexed(func(*tree.Tree) iter.Seq2[tree.Path, bool] {
		return func(yield func(tree.Path, bool) bool) { yield(p, false) }
	})
}

// Indexed is like IndexedAt for all items.
func (r *Registry) Indexed() (*tree.Tree, []tree.Index) {
	return r.indexes.indexed(func(*tree.Tree) iter.Seq2[tree.Path, bool] {
		return func(yield func(tree.Path, bool) bool) { yield(nil, true) }
	})
}

// IndexedFor is like IndexedAt for all items that query searches.
func (r *Registry) IndexedFor(query tree.Query) (*tree.Tree, []tree.Index) {
	return r.indexes.indexed(func(t *tree.Tree) iter.Seq2[tree.Path, bool] { return tree.Internals.SearchedPaths(query, t) })
}

// IndexesFor is like IndexedFor, without the tree.
func (r *Registry) IndexesFor(query tree.Query) []tree.Index {
	_, indexes := r.IndexedFor(query)
	return indexes
}

// currentIndex returns the index that is the result of q, or the zero Index if it has been removed.
func (r *Registry) currentIndex(q *watchedQuery) tree.Index {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.queries[q.key] != q {
		return tree.Index{}
	}
	return tree.IndexOf(q.last.Load(), r.mu.tree)
}

// indexed implements IndexedAt in the registry of the indexes. searched is like tree.Internals.SearchedPaths.
func (r *Registry) indexed(searched func(*tree.Tree) iter.Seq2[tree.Path, bool]) (t *tree.Tree, indexes []tree.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.indexes) == 0 {
		return nil, nil
	}
	t = r.advanceLocked()
	seen := make(map[*watchedQuery]bool)
	add := func(q *watchedQuery) {
		if !seen[q] {
			x := tree.IndexOf(q.last.Load(), t)
			seen[q], indexes = true, append(indexes, tree.Internals.WithCache(x, indexCache{r.past, q, x}))
		}
	}
	for p, below := range searched(t) {
		if below {
			r.mu.matcher.Concerned(tree.Write{Path: p}, add)
		} else {
			r.mu.matcher.Containing(p, add)
		}
	}
	return t, indexes
}
