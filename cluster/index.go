package cluster

import (
	"context"
	"time"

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
// path, and [ErrBusy] if the node has no memory for the index, for which AddIndex waits up
// to 10 s. An existing index may grow without limit, and leaves less memory for watches.
func (n *Node) AddIndex(path tree.Path, field string) (remove func(), err error) {
	query, err := tree.IndexQuery(path, field)
	if err == nil {
		ctx, cancel := context.WithTimeout(context.Background(), indexTimeout)
		defer cancel()
		remove, err = n.watches.AddIndex(ctx, query)
	}
	if err != nil {
		return nil, &Error{Operation: "add index", Path: path, Err: err}
	}
	return remove, nil
}

// indexTimeout is how long AddIndex waits for the memory to build an index.
const indexTimeout = 10 * time.Second

// Eval evaluates query on this node's current state, like query.Eval(n.Tree()), but
// uses the indexes from [Node.AddIndex]. exists is false if the query finds
// nothing. The result includes every write that has returned on this node. Eval
// does not contact other members. Like [Node.Tree], it sees an earlier revision
// until a node that has just started has caught up.
func (n *Node) Eval(query tree.Query) (v tree.Value, exists bool) {
	t, indexes := n.watches.Indexed()
	if t == nil {
		t = n.Tree()
	}
	return query.EvalIndexed(t, indexes...)
}
