package fsm

import (
	"errors"
	"strconv"

	"example.com/gstate/tree"
)

// A small write can end the packing of an array or object (see tree.Item.Memory), and so add more
// memory than it writes. The functions in this file bound that part of a MemoryDelta.

// maxNarrowUnpacking is tree.MaxUnpackingMemory under narrowModel.
const maxNarrowUnpacking = 2832

// maxUnpacking returns the most that an operation which stores a value adds by unpacking, in any
// state. It can unpack the items on its path, and on the path to each object of a value that is merged.
func (m MemoryModel) maxUnpacking(kind OperationKind, parents int) int64 {
	if kind != OpSet && kind != OpUpdate {
		parents = 0
	}
	if m <= narrowModel {
		return int64(max(parents, 1)) * maxNarrowUnpacking
	}
	return int64(max(parents, 1)) * tree.MaxUnpackingMemory
}

// unpackingOnce is like unpacking, but charges the operations of a branch no more, together, than packing saves
// in the outermost item that they can unpack. several reports that the branch has other operations.
func (p *growthPass) unpackingOnce(o Operation, several bool) int64 {
	charge := p.unpacking(o)
	if charge == 0 {
		return 0
	}
	item := p.state.Tree.Root()
	for _, key := range o.Path {
		if _, isArray := item.NextIndex(); isArray || p.release.packingSaves(item) > 0 {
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

// savedIn returns the sum of MemoryModel.packingSaves over item and its descendants.
func (p *growthPass) savedIn(item tree.Item) int64 {
	return item.UnpackedMemory() - max(p.release, narrowModel).item(item)
}

// unpacking returns the savings of the packed items of the state that o may end. Items that are packed
// later need no charge, because MemoryDelta.Net counts what it writes as unpacked. No MemoryModel saves
// more on an item than a later one, so the result also holds under those before p.release.
func (p *growthPass) unpacking(o Operation) int64 {
	item, path := p.state.Tree.Root(), o.valuePath()
	var above int64 // the savings of the ancestors, which are lost only if the item grows
	for i, key := range path {
		child, exists := item.Child(key)
		saved := p.release.packingSaves(item)
		switch above += saved; {
		case i == len(path)-1 && (o.Kind == OpAppend || o.Kind == OpCreate):
			return above
		case !p.isSettled(item):
			if saved > 0 && item.Count() == item.Len() {
				return above // no element has anything to unpack
			}
			return p.release.maxUnpacking(o.Kind, o.Value.Size().Parents)
		case !exists:
			return above
		}
		item = child
	}
	switch o.Kind {
	case OpUnion:
		return above + p.release.packingSaves(item)
	case OpAdd, OpMin, OpMax:
		if isNumber(item.Kind()) {
			return 0
		}
		return above
	}
	charge, grows := p.unpackingBelow(item, o.Value)
	if p.exclusive && (o.Kind == OpPut || o.Kind == OpReplace || o.Kind == OpInsert) {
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
		return min(p.release.maxUnpacking(OpSet, v.Size().Parents), p.savedIn(item)), true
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
		charge += p.release.packingSaves(item)
	}
	return charge, grows
}

// maxTrialItems bounds the items that addsNothing builds or reads.
const maxTrialItems = 1024

// addsNothing reports whether a few small writes and removals leave the tree no larger. It tries them,
// because the bounds above assume that one longer field unpacks every ancestor, even if another field
// becomes shorter. It returns false for operations that it cannot try.
func (s State) addsNothing(model MemoryModel, operations []Operation) bool {
	items, frees := 0, false
	for _, o := range operations {
		item, exists := s.Tree.Get(o.Path)
		switch o.Kind {
		case OpAdd, OpMin, OpMax, OpAppend, OpCreate:
		case OpUnion, OpDifference, OpRemoveAt:
			items += item.Count() // they read the whole array
		default:
			frees = frees || exists && len(o.Path) > 0
		}
		if items += o.Value.Size().Items; items > maxTrialItems {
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
		case OpSet, OpUpdate:
			err = edit.Set(o.Path, o.Value)
		case OpPut, OpReplace, OpInsert:
			err = errors.Join(edit.Delete(o.Path), edit.Set(o.Path, o.Value))
		case OpRemove, OpDelete:
			err = edit.Delete(o.Path)
		case OpAdd, OpMin, OpMax, OpAppend, OpCreate, OpUnion, OpDifference, OpRemoveAt:
			_, err = d.dispatch(o)
		default:
			if !operationKinds[o.Kind].lifetime {
				return false
			}
		}
		if err != nil {
			return false
		}
	}
	root, _ := edit.Get(nil)
	return model.item(root) <= model.item(s.Tree.Root())
}

// isSettled reports whether the children of item keep their keys until the operation runs.
func (p *growthPass) isSettled(item tree.Item) bool {
	if _, isArray := item.NextIndex(); !isArray || p.exclusive && !p.shifts {
		return true
	}
	p.creditsAlone = true
	return false
}
