package cluster

import (
	"reflect"
	"slices"

	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// getRecord is like Tx.Get, but returns and adds to the read set only what typ reads.
func (tx *Tx) getRecord(path tree.Path, typ reflect.Type) (_ record.Record, exists bool) {
	item, exists := tx.draft.Get(path)
	r := record.Writable(item, typ, tx.state().Level)
	base, _ := tx.base.Get(path)
	if !r.Partial || !fsm.IsRecord(base) || tx.followsPending() || slices.ContainsFunc(tx.moving, path.HasPrefix) || tx.mayBeKept(path) {
		tx.readItem(path, protocol.CondUnmodified)
		return r, exists
	}
	c := r.Unmodified(slices.Clone(path), base, tx.committed)
	tx.remember(readKey{c.Kind, string(tree.Internals.AppendPath(tree.Internals.AppendPath(nil, path), r.Fields))}, c)
	return r, exists
}

// putRecord returns the operation that replaces r, which is at path, with value.
func putRecord(path tree.Path, r record.Record, value tree.Value) Op {
	op := Put(path, value)
	r.KeepOthers(&op.operation)
	return op
}

// noteKeeping prepares the view for a put that keeps items.
func (tx *Tx) noteKeeping(put *protocol.Operation) {
	tx.draft.FollowRecipes(tx.state())
	if put.Keeps == protocol.KeepOthers { // what it keeps does not depend on the content
		return
	}
	if tx.keeping == nil {
		tx.keeping = map[string]bool{}
	}
	tx.keeping[put.Path.String()] = true
}

// mayBeKept reports whether the item at path is a child of a record that the transaction has put. Whether that put
// keeps the item depends on the item's content.
func (tx *Tx) mayBeKept(path tree.Path) bool {
	return len(tx.keeping) > 0 && len(path) > 0 && tx.keeping[path[:len(path)-1].String()]
}
