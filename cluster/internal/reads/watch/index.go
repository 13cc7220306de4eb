package watch

import (
	"context"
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

// Indexed returns the current tree and its indexes, or nil if there are no indexes. It waits for no watch.
func (r *Registry) Indexed() (*tree.Tree, []tree.Index) {
	r = r.indexes
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.indexes) == 0 {
		return nil, nil
	}
	r.advanceLocked()
	indexes := make([]tree.Index, len(r.mu.indexes))
	for i, s := range r.mu.indexes {
		indexes[i] = tree.IndexOf(s.query.last.Load(), r.mu.tree)
	}
	return r.mu.tree, indexes
}
