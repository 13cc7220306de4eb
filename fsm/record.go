package fsm

import (
	"slices"
	"strings"

	"example.com/gstate/tree"
)

// A record is an object that a Go struct describes. Its fields are the direct children whose keys the struct declares,
// in any case, as in [tree.Value.Decode]. The other children are collections and recipes below the record, or the
// fields of another release. A command lists the names of fields in the order of [tree.CompareKeys].

// MaxFields is the most names in [Operation].Omitted and [Condition].Fields.
//
// It is exported for gstate's own packages.
const MaxFields = 1024

// IsField reports whether a stored key belongs to one of the named fields.
//
// It is exported for gstate's own packages.
func IsField(names []string, key string) bool { return isField(names, key, new(meter)) }

func isField(names []string, key string, cost *meter) bool {
	cost.charge(lookupCost + int64(len(key))*byteCost)
	_, exact := slices.BinarySearchFunc(names, key, tree.CompareKeys)
	if exact {
		return true
	}
	cost.charge(foldCost(len(names), key))
	return slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, key) })
}

// foldCost is the cost of comparing key with a number of names, without regard to case.
func foldCost(names int, key string) int64 { return int64(names) * (compareCost + int64(len(key))) }

// IsRecord reports whether item is an object, and not an array with gaps.
//
// It is exported for gstate's own packages.
func IsRecord(item tree.Item) bool {
	_, array := item.NextIndex()
	return !array && item.Kind() == tree.Object
}

// hasField reports whether a stored key is a field of the record that o writes.
func (o *Operation) hasField(key string, cost *meter) bool {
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
func (o *Operation) keptChildren(record tree.Item, cost *meter) (kept keptItems, err error) {
	mayKeep := o.Keeps == KeepOthers || o.Keeps == KeepObjects && record.Count() > record.Len()
	if !mayKeep || o.Value.Kind() != tree.Object || !IsRecord(record) {
		return nil, nil
	}
	for key, child := range record.Children() {
		if (o.Keeps == KeepOthers || child.Len() > 0 && IsRecord(child)) && !o.hasField(key, cost) {
			kept = kept.with(tree.Path{key})
			cost.charge(itemCost)
		}
		err = cost.spend(lookupCost)
		if err != nil {
			return nil, err
		}
	}
	return kept, nil
}

// evalFieldsUnmodified evaluates a CondFieldsUnmodified of an existing item. A field that has not changed since the
// revision existed then, so an equal number shows that none was removed.
func (d *Draft) evalFieldsUnmodified(c Condition, item tree.Item) (code Code, detail uint64) {
	if item.Created() > c.Revision || c.Revision > d.edit.Revision() || !IsRecord(item) {
		return CodeConflict, item.Newest()
	}
	if item.Newest() <= c.Revision {
		return CodeOK, 0
	}
	stored := uint64(0)
	for key, child := range item.Children() {
		field := isField(c.Fields, key, &d.cost)
		err := d.cost.spend(0)
		switch {
		case err != nil:
			return CodeTooLarge, 0
		case field && child.Newest() > c.Revision:
			return CodeConflict, item.Newest()
		case field:
			stored++
		}
	}
	if stored != c.Stored {
		return CodeConflict, item.Newest()
	}
	return CodeOK, 0
}
