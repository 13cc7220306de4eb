package fsm

import (
	"strconv"

	"example.com/gstate/tree"
)

// A small write can end the packing of an array or object (see tree.Item.Memory), and so add more
// memory than it writes. The functions in this file bound that part of a MemoryDelta.

// maxUnpacking returns the most that an operation which stores a value adds by unpacking, in any
// state. It can unpack one item on its path, or each one that an object of its value is merged into.
func maxUnpacking(kind OperationKind, parents int) int64 {
	if kind != OpSet && kind != OpUpdate {
		parents = 0
	}
	return int64(max(parents, 1)) * tree.MaxUnpackingMemory
}

// packing returns what item saves by having packed children, which is 0 if it has none.
func packing(item tree.Item) int64 {
	if item.Count() != item.Len() {
		return 0
	}
	return item.UnpackedMemory() - item.Memory()
}

// unpacking returns the savings of the packed items of the state that o may end. Items that are packed
// later need no charge, because MemoryDelta.Net counts what it writes as unpacked.
func (p *growthPass) unpacking(o Operation) int64 {
	item, path := p.state.Tree.Root(), o.valuePath()
	for i, key := range path {
		child, exists := item.Child(key)
		last := i == len(path)-1
		switch saved := packing(item); {
		case saved > 0 && last && p.isSettled(item) && staysPacked(child, o):
			return 0
		case saved > 0:
			return saved
		case last && (o.Kind == OpAppend || o.Kind == OpCreate):
			return 0
		case !p.isSettled(item):
			return maxUnpacking(o.Kind, o.Value.Size().Parents)
		case !exists:
			return 0
		}
		item = child
	}
	switch {
	case o.Kind == OpUnion:
		return packing(item)
	case p.exclusive && (o.Kind == OpPut || o.Kind == OpReplace || o.Kind == OpInsert):
		return 0 // the old item is credited at its packed size
	}
	return p.unpackingBelow(item, o.Value)
}

// unpackingBelow is like unpacking, for a write of v over item.
func (p *growthPass) unpackingBelow(item tree.Item, v tree.Value) (charge int64) {
	saved := packing(item)
	switch {
	case item.Memory() == item.UnpackedMemory() || v.Kind() < tree.Array:
		return 0
	case v.Kind() == tree.Object && !p.isSettled(item):
		return min(maxUnpacking(OpSet, v.Size().Parents), item.UnpackedMemory()-item.Memory())
	}
	write := func(key string, value tree.Value) {
		if child, _ := item.Child(key); saved == 0 {
			charge += p.unpackingBelow(child, value)
		} else if !staysPacked(child, Operation{Kind: OpSet, Value: value}) {
			charge = saved
		}
	}
	for key, member := range v.Members() {
		write(key, member)
	}
	for i, element := range v.Elements() {
		write(strconv.Itoa(i), element)
	}
	return charge
}

// isSettled reports whether the children of item keep their keys until the operation runs.
func (p *growthPass) isSettled(item tree.Item) bool {
	if _, isArray := item.NextIndex(); !isArray || p.exclusive && !p.shifts {
		return true
	}
	p.creditsAlone = true
	return false
}

// staysPacked reports whether o replaces a packed leaf with one that is no larger.
func staysPacked(leaf tree.Item, o Operation) bool {
	switch o.Kind {
	case OpAdd, OpMin, OpMax:
		return isNumber(leaf.Kind())
	case OpSet, OpUpdate, OpPut, OpReplace, OpInsert:
		return leaf.Exists() && o.Value.Kind() < tree.Link && o.Value.MemoryAt(leaf.Key()) <= leaf.Memory()
	}
	return false
}
