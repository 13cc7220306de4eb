package fsm

import (
	"slices"
	"strings"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A record is an object that a Go struct describes. Its fields are the direct children whose keys the struct declares,
// in any case, as in [tree.Value.Decode]. The other children are collections and recipes below the record, or the
// fields of another release. A command lists the names of fields in the order of [tree.CompareKeys].

// IsField reports whether a stored key belongs to one of the named fields.
//
// It is exported for gstate's own packages.
func IsField(names []string, key string) bool { return isField(names, key, new(meter)) }

func isField(names []string, key string, cost *meter) bool {
	cost.charge(protocol.LookupCost + int64(len(key))*protocol.ByteCost)
	_, exact := slices.BinarySearchFunc(names, key, tree.CompareKeys)
	if exact {
		return true
	}
	cost.charge(foldCost(len(names), key))
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, key) })
}

// foldCost is the cost of comparing key with a number of names, without regard to case.
func foldCost(names int, key string) int64 {
	return int64(names) * (protocol.CompareCost + int64(len(key)))
}

// IsRecord reports whether item is an object, and not an array with gaps.
//
// It is exported for gstate's own packages.
func IsRecord(item tree.Item) bool {
	_, array := item.NextIndex()
	return !array && item.Kind() == tree.Object
}

// hasField reports whether a stored key is a field of the record that o writes.
func hasField(o *protocol.Operation, key string, cost *meter) bool {
	_, written := o.Value.Get(key)
	if written || isField(o.Omitted, key, cost) {
		return true
	}
	cost.charge(foldCost(o.Value.Len(), key))
	for name := range o.Value.Members() {
		if strings.EqualFold(name, key) {
			return true
		}
	}
	return false
}

// keptChildren returns the children of record that o keeps because they are not fields.
func keptChildren(o *protocol.Operation, record tree.Item, cost *meter) (kept keptItems, err error) {
	mayKeep := o.Keeps == protocol.KeepOthers || o.Keeps == protocol.KeepObjects && record.Count() > record.Len()
	if !mayKeep || o.Value.Kind() != tree.Object || !IsRecord(record) {
		return nil, nil
	}
	for key, child := range record.Children() {
		if (o.Keeps == protocol.KeepOthers || child.Len() > 0 && IsRecord(child)) && !hasField(o, key, cost) {
			kept = kept.with(tree.Path{key})
			cost.charge(protocol.ItemCost)
		}
		err = cost.spend(protocol.LookupCost)
		if err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// evalFieldsUnmodified evaluates a CondFieldsUnmodified of an existing item. A field that has not changed since the
// revision existed then, so an equal number shows that none was removed.
func (d *Draft) evalFieldsUnmodified(c protocol.Condition, item tree.Item) (code protocol.Code, detail uint64) {
	if item.Created() > c.Revision || c.Revision > d.edit.Revision() || !IsRecord(item) {
		return protocol.CodeConflict, item.Newest()
	}
	if item.Newest() <= c.Revision {
		return protocol.CodeOK, 0
	}
	stored := uint64(0)
	for key, child := range item.Children() {
		field := isField(c.Fields, key, &d.cost)
		err := d.cost.spend(0)
		switch {
		case err != nil:
			return protocol.CodeTooLarge, 0
		case field && child.Newest() > c.Revision:
			return protocol.CodeConflict, item.Newest()
		case field:
			stored++
		}
	}
	if stored != c.Stored {
		return protocol.CodeConflict, item.Newest()
	}
	return protocol.CodeOK, 0
}
