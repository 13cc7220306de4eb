package cluster

import (
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/writes/codec"
	"example.com/gstate/cluster/internal/writes/preserve"
	"example.com/gstate/cluster/internal/writes/record"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// itemHandle is a Ref without its type.
//
// Every package that uses a Ref, a Map or a Group compiles all their methods again for each type, including the
// methods that it does not call and the functions that they inline. Those methods therefore only convert values, and
// leave the rest to itemHandle, mapHandle and groupHandle. These are named fields, because the compiler would
// generate wrappers for the methods of an embedded one. It also generates three wrappers for each generic method, so
// generic helpers are functions. The go:noinline directives keep short functions from being copied into all of those.
type itemHandle struct {
	node *Node
	path tree.Path
	// lease holds the operation that follows each write, if the handle has a TTL.
	lease []Op
	// unique has the rules of the Map that has made the handle, or is nil.
	unique *uniqueRules
	// invalid is the error of every call, if Group.Ref has made the handle from a bad key.
	invalid error
	// inGroup makes the key of an Entry the whole path.
	inGroup bool
}

func newItemHandle(node *Node, path tree.Path) itemHandle {
	return itemHandle{node: node, path: slices.Clone(path)}
}

func (h itemHandle) clonePath() tree.Path { return slices.Clone(h.path) }

// leaseOps returns the lease of a handle with the given TTL.
//
//go:noinline
func leaseOps(ttl time.Duration) []Op { return []Op{Expire(Written, ttl)} }

// readFor is Read, and counts as a read of path in the node's load.
func (n *Node) readFor(ctx context.Context, path tree.Path) (*tree.Tree, error) {
	n.RecordRead(ctx, path)
	return n.Read(ctx)
}

// readLocalFor is ReadLocal, and counts as a read of path in the node's load.
func (n *Node) readLocalFor(path tree.Path) (*tree.Tree, error) {
	n.RecordRead(context.Background(), path)
	return n.ReadLocal()
}

// lookUp returns the key for an Entry, and the item in t, which may be missing.
func (h itemHandle) lookUp(t *tree.Tree) (key string, item tree.Item, err error) {
	if h.invalid != nil {
		return "", tree.Item{}, h.invalid
	}
	item, _ = t.Get(h.path)
	if h.inGroup {
		key = h.path.String()
	} else if len(h.path) > 0 {
		key = h.path[len(h.path)-1]
	}
	return key, item, nil
}

// write applies the operation that newOp returns for the item's path.
func (h itemHandle) write(ctx context.Context, newOp func(tree.Path) Op, conditions []Condition) (uint64, error) {
	err := cmp.Or(h.invalid, h.unique.refusal())
	if err != nil {
		return 0, err
	}
	return h.node.write(ctx, newOp(h.path).If(conditions...))
}

func (h itemHandle) expire(ctx context.Context, ttl time.Duration, conditions []Condition) (uint64, error) {
	return h.write(ctx, func(path tree.Path) Op { return Expire(path, ttl) }, conditions)
}

// store applies the result of ops.
func (h itemHandle) store(ctx context.Context, kind protocol.OperationKind, typ reflect.Type, value any, conditions []Condition) (uint64, error) {
	result, err := h.apply(ctx, h.ops(kind, typ, value, conditions))
	return result.Revision, err
}

// apply submits the result of ops. It is a blind write unless a unique field must be checked.
func (h itemHandle) apply(ctx context.Context, ops []Op) (Result, error) {
	if h.unique == nil || ops[0].err != nil {
		return h.node.Apply(ctx, ops...)
	}
	return h.node.Transact(ctx, func(tx *Tx) error { return h.unique.do(tx, ops...) })
}

// overwrite is like store for a put that keeps nothing.
func (h itemHandle) overwrite(ctx context.Context, typ reflect.Type, value any, conditions []Condition) (uint64, error) {
	result, err := h.apply(ctx, h.withLease(h.encoded(protocol.OpPut, typ, value, conditions)))
	return result.Revision, err
}

// ops returns the write of value, which has the given type, followed by the handle's lease.
func (h itemHandle) ops(kind protocol.OperationKind, typ reflect.Type, value any, conditions []Condition) []Op {
	write := h.encoded(kind, typ, value, conditions)
	if kind == protocol.OpPut {
		record.KeepCollections(&write.operation, typ)
	}
	return h.withLease(write)
}

// encoded returns the operation that stores value, which has the given type.
func (h itemHandle) encoded(kind protocol.OperationKind, typ reflect.Type, value any, conditions []Condition) Op {
	write := bareOp(kind, h.path).If(conditions...)
	write.operation.Value, write.err = codec.EncodeAs(typ, value)
	write.err = cmp.Or(h.invalid, write.err)
	return write
}

// withLease returns write, followed by the handle's lease.
func (h itemHandle) withLease(write Op) []Op {
	for _, op := range h.lease {
		// An invalid TTL must not leave the value in a transaction without a lease.
		write.err = errors.Join(write.err, op.operation.Validate())
	}
	return append([]Op{write}, h.lease...)
}

func (h itemHandle) updateIn(tx *Tx, typ codec.Type, change func(any) (any, error), conditions []Condition) error {
	if err := cmp.Or(h.invalid, tx.checkFirst(conditions)); err != nil {
		return err
	}
	stored, exists := tx.getRecord(h.path, typ.Reflect())
	if !exists {
		return h.failed("update", tx.committed, ErrNotFound)
	}
	value, err := typ.Decode(stored.Value)
	if err != nil {
		return h.failed("update", tx.committed, err)
	}
	known, err := tree.ValueOf(value) // before change, which may modify what value points to
	if err != nil {
		return h.failed("update", tx.committed, err)
	}
	value, err = change(value)
	if err != nil {
		return err
	}
	written, err := codec.EncodeAs(typ.Reflect(), value)
	if err == nil {
		reader := preserve.NewReader(typ, written, tree.ValueOf)
		written, err = preserve.Merge(stored.Value, known, written, reader.Type())
	}
	if err != nil {
		return h.failed("update", tx.committed, err)
	}
	return h.unique.do(tx, h.withLease(putRecord(h.path, stored, written).If(conditions...))...)
}

// upsertIn calls change with nil and false if the item is missing.
func (h itemHandle) upsertIn(tx *Tx, typ codec.Type, change func(any, bool) (any, error), conditions []Condition) error {
	_, exists := tx.draft.Get(h.path)
	if exists {
		return h.updateIn(tx, typ, func(value any) (any, error) { return change(value, true) }, conditions)
	}
	tx.readItem(h.path, protocol.CondUnmodified)
	value, err := change(nil, false)
	if err != nil {
		return err
	}
	return h.unique.do(tx, h.ops(protocol.OpPut, typ.Reflect(), value, conditions)...)
}

// watch passes the events of the item's subtree to yield.
func (h itemHandle) watch(ctx context.Context, options []WatchOption, yield func(Event, error) bool) {
	if h.invalid != nil {
		yield(Event{}, h.invalid)
		return
	}
	h.node.Watch(ctx, tree.Subtree(h.path), options...)(yield)
}

//go:noinline
func (h itemHandle) failed(operation string, revision uint64, cause error) error {
	return &Error{Operation: operation, Path: h.clonePath(), Revision: revision, Err: cause}
}
