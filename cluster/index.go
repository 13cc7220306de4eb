package cluster

import (
	"slices"
	"sync"

	"example.com/gstate/tree"
)

// AddIndex indexes the children of the item at path by field, so that [Node.Eval]
// need not scan them all. field is a path within each child, in the syntax of
// [tree.ParsePath], or "" for the child's own value. The index serves conditions
// that compare the field with a value, and ordering by the field with a limit. It
// never changes a query's result, and is not used while there are links under path.
//
// The index is local and not persisted: add it at each start. Building it takes
// time proportional to the number of children, maintaining it takes time
// proportional to the changes, and it uses a few hundred bytes per child. Call
// remove, which is idempotent, to drop it.
//
// The error matches [ErrInvalid] or [ErrTooLarge] if path or field is not a valid
// path.
func (n *Node) AddIndex(path tree.Path, field string) (remove func(), err error) {
	query, err := tree.IndexQuery(path, field)
	if err != nil {
		return nil, &Error{Operation: "add index", Path: path, Err: err}
	}
	r := n.watches.subscribe(query, false)
	n.watches.addIndex(r)
	return sync.OnceFunc(func() { n.watches.removeIndex(r) }), nil
}

// Eval evaluates query on this node's current state, like query.Eval(n.Tree()), but
// uses the indexes from [Node.AddIndex]. exists is false if the query finds
// nothing. The result includes every write that has returned on this node. Eval
// does not contact other members. Like [Node.Tree], it sees an earlier revision
// until a node that has just started has caught up.
func (n *Node) Eval(query tree.Query) (v tree.Value, exists bool) {
	t, indexes := n.watches.indexed()
	if t == nil {
		t = n.Tree()
	}
	return query.EvalIndexed(t, indexes...)
}

func (h *watchRegistry) addIndex(r *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.indexes = append(h.mu.indexes, r)
}

func (h *watchRegistry) removeIndex(r *subscriber) {
	h.mu.Lock()
	h.mu.indexes = slices.DeleteFunc(h.mu.indexes, func(other *subscriber) bool { return other == r })
	h.mu.Unlock()
	h.unsubscribe(r)
}

// indexed returns the current tree and its indexes, or nil if there are no indexes.
func (h *watchRegistry) indexed() (*tree.Tree, []tree.Index) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.indexes) == 0 {
		return nil, nil
	}
	h.advanceLocked()
	indexes := make([]tree.Index, len(h.mu.indexes))
	for i, r := range h.mu.indexes {
		indexes[i] = tree.IndexOf(r.topic.last.Load(), h.mu.tree)
	}
	return h.mu.tree, indexes
}
