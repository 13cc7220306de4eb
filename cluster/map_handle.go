package cluster

import (
	"context"
	"fmt"
	"reflect"

	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// mapHandle is a Map without its type; see itemHandle.
type mapHandle struct {
	node *Node
	path tree.Path
	// lease and unique are passed on to the handle of each entry.
	lease  []Op
	unique *uniqueRules
}

// child returns a handle for one entry.
//
//go:noinline
func (m mapHandle) child(key string) itemHandle {
	return itemHandle{node: m.node, path: m.path.Child(key), lease: m.lease, unique: m.unique}
}

// whole returns a handle for the map's own item.
func (m mapHandle) whole() itemHandle {
	return itemHandle{node: m.node, path: m.path, lease: m.lease, unique: m.unique}
}

// get returns the node's local state, and the item of an entry in it, which may be missing.
func (m mapHandle) get(key string) (*tree.Tree, tree.Item, error) {
	m.node.load.Record(context.Background(), load.Reads, m.path, key)
	t, err := m.node.ReadLocal()
	if err != nil {
		return nil, tree.Item{}, err
	}
	parent, _ := t.Get(m.path)
	item, _ := parent.Child(key)
	return t, item, nil
}

func (m mapHandle) create(ctx context.Context, typ reflect.Type, value any, conditions []Condition) (key string, revision uint64, err error) {
	result, err := m.whole().apply(ctx, m.whole().ops(protocol.OpCreate, typ, value, conditions))
	return result.Value(0).Str(), result.Revision, err
}

func (m mapHandle) len() (int, error) {
	t, err := m.node.readLocalFor(m.path)
	if err != nil {
		return 0, err
	}
	item, err := m.item(t)
	return item.Len(), err
}

// each passes the entries in t to yield, in key order, until yield returns false. It fails as item does.
func (m mapHandle) each(t *tree.Tree, yield func(key string, item tree.Item) bool) error {
	item, err := m.item(t)
	if err == nil {
		item.Children()(yield)
	}
	return err
}

// item returns the object at the map's path, or the zero Item if it is missing or null, or on error.
func (m mapHandle) item(t *tree.Tree) (tree.Item, error) {
	item, exists := t.Get(m.path)
	if exists && item.Kind() != tree.Object && item.Kind() != tree.Null {
		return tree.Item{}, m.wrongKind("read", t.Revision(), item.Kind())
	}
	return objectOnly(item), nil
}

// objectOnly returns item if it is an object, and otherwise the zero Item.
func objectOnly(item tree.Item) tree.Item {
	if item.Kind() != tree.Object {
		return tree.Item{}
	}
	return item
}

// unreadable returns the error for an entry of t that cannot be decoded.
//
//go:noinline
func (m mapHandle) unreadable(t *tree.Tree, key string, cause error) error {
	return m.child(key).failed("read", t.Revision(), cause)
}

func (m mapHandle) wrongKind(operation string, revision uint64, kind tree.Kind) error {
	return m.failed(operation, revision, fmt.Errorf("%w: a Map requires an object, found %v", ErrWrongKind, kind))
}

//go:noinline
func (m mapHandle) failed(operation string, revision uint64, cause error) error {
	return m.whole().failed(operation, revision, cause)
}
