package fsm

import (
	"errors"
	"strconv"

	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// A small write can end the packing of an array or object (see tree.Item.Memory), and so add more
// memory than it writes. The functions in this file bound that part of a MemoryDelta.

// unpackingOnce is like unpacking, but charges the operations of a branch no more, together, than packing saves
// in the outermost item that they can unpack. several reports that the branch has other operations.
func (p *growthPass) unpackingOnce(o protocol.Operation, several bool) int64 {
	charge := p.unpacking(o)
	if charge == 0 {
		return 0
	}
	item := p.state.Tree.Root()
	for _, key := range o.Path {
		if _, isArray := item.NextIndex(); isArray || packingSaves(p.release, item) > 0 {
			break
		}
		item, _ = item.Child(key)
	}
	charge = min(charge, p.savedIn(item)-p.unpacked[item])
	if several {
		if p.unpacked == nil {
			p.unpacked = make(map[tree.Item]int64)
		}
		p.unpacked[item] += charge
	}
	return charge
}

// savedIn returns the sum of packingSaves over item and its descendants.
func (p *growthPass) savedIn(item tree.Item) int64 {
	return tree.Internals.UnpackedMemory(item) - itemMemory(max(p.release, protocol.NarrowModel), item)
}

// unpacking returns the savings of the packed items of the state that o may end. Items that are packed
// later need no charge, because MemoryDelta.Net counts what it writes as unpacked. No MemoryModel saves
// more on an item than a later one, so the result also holds under those before p.release.
func (p *growthPass) unpacking(o protocol.Operation) int64 {
	item, path := p.state.Tree.Root(), o.ValuePath()
	var above int64 // the savings of the ancestors, which are lost only if the item grows
	for i, key := range path {
		child, exists := item.Child(key)
		saved := packingSaves(p.release, item)
		switch above += saved; {
		case i == len(path)-1 && (o.Kind == protocol.OpAppend || o.Kind == protocol.OpCreate):
			return above
		case !p.isSettled(item):
			if saved > 0 && item.Count() == item.Len() {
				return above // no element has anything to unpack
			}
			return p.release.MaxUnpacking(o.Kind, o.Value.Size().Parents)
		case !exists:
			return above
		}
		item = child
	}
	switch o.Kind {
	case protocol.OpUnion:
		return above + packingSaves(p.release, item)
	case protocol.OpAdd, protocol.OpMin, protocol.OpMax:
		if protocol.IsNumber(item.Kind()) {
			return 0
		}
		return above
	}
	charge, grows := p.unpackingBelow(item, o.Value)
	if p.exclusive && (o.Kind == protocol.OpPut || o.Kind == protocol.OpReplace || o.Kind == protocol.OpInsert) {
		charge = 0 // the old item is credited at its packed size
	}
	if grows {
		charge += above
	}
	return charge
}

// unpackingBelow is like unpacking, for item and its descendants when v is written over it. It also reports
// whether the write may add an item or a link, or enlarge a leaf.
func (p *growthPass) unpackingBelow(item tree.Item, v tree.Value) (charge int64, grows bool) {
	switch kind := v.Kind(); {
	case !item.Exists() || kind == tree.Link:
		return 0, true
	case kind < tree.Link:
		return 0, len(item.Key())+v.Size().Bytes > item.Bytes()
	case item.IsLeaf():
		return 0, true
	case kind == tree.Object && !p.isSettled(item):
		return min(p.release.MaxUnpacking(protocol.OpSet, v.Size().Parents), p.savedIn(item)), true
	}
	write := func(key string, value tree.Value) {
		child, _ := item.Child(key)
		below, childGrows := p.unpackingBelow(child, value)
		charge, grows = charge+below, grows || childGrows
	}
	for key, member := range v.Members() {
		write(key, member)
	}
	for i, element := range v.Elements() {
		write(strconv.Itoa(i), element)
	}
	if grows {
		charge += packingSaves(p.release, item)
	}
	return charge, grows
}

// maxTrialItems bounds the items that addsNothing builds or reads.
const maxTrialItems = 1024

// addsNothing reports whether a few small writes and removals leave the tree no larger. It tries them,
// because the bounds above assume that one longer field unpacks every ancestor, even if another field
// becomes shorter. It returns false for operations that it cannot try.
func (s State) addsNothing(model protocol.MemoryModel, operations []protocol.Operation) bool {
	items, frees := 0, false
	for _, o := range operations {
		item, exists := s.Tree.Get(o.Path)
		switch o.Kind {
		case protocol.OpAdd, protocol.OpMin, protocol.OpMax, protocol.OpAppend, protocol.OpCreate:
		case protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt:
			items += item.Count() // they read the whole array
		default:
			frees = frees || exists && len(o.Path) > 0
		}
		items += o.Value.Size().Items
		if items > maxTrialItems {
			return false
		}
	}
	if !frees {
		return false
	}
	d := newDraft(s.Tree, noSettings) // the trial ignores lifetimes
	d.setLevel(s.Level)
	edit := d.edit
	for _, o := range operations {
		var err error
		switch o.Kind {
		case protocol.OpSet, protocol.OpUpdate:
			err = edit.Set(o.Path, o.Value)
		case protocol.OpPut, protocol.OpReplace, protocol.OpInsert:
			err = errors.Join(edit.Delete(o.Path), edit.Set(o.Path, o.Value))
		case protocol.OpRemove, protocol.OpDelete:
			err = edit.Delete(o.Path)
		case protocol.OpAdd, protocol.OpMin, protocol.OpMax, protocol.OpAppend, protocol.OpCreate, protocol.OpUnion, protocol.OpDifference, protocol.OpRemoveAt:
			_, err = d.dispatch(o)
		default:
			if !o.Kind.SetsLifetime() {
				return false
			}
		}
		if err != nil {
			return false
		}
	}
	root, _ := edit.Get(nil)
	return itemMemory(model, root) <= itemMemory(model, s.Tree.Root())
}

// isSettled reports whether the children of item keep their keys until the operation runs.
func (p *growthPass) isSettled(item tree.Item) bool {
	if _, isArray := item.NextIndex(); !isArray || p.exclusive && !p.shifts {
		return true
	}
	p.creditsAlone = true
	return false
}
