package fsm

import (
	"example.com/gstate/tree"
)

// MemoryModel estimates memory under one way to pack items. Its value is a feature level.
// Admission uses the earlier models as upper bounds of this release's.
//
//	level    items
//	0 to 4   Every item has its own record; see [tree.Item.UnpackedMemory].
//	5 and 6  Small objects and arrays are packed; see [tree.Item.NarrowMemory].
//	7 to 9   Objects and arrays of up to 60 children and 4 KiB are packed; see [tree.Item.Memory].
//
// The memory of lifetimes depends on the feature level of the state instead, which determines their layout.
//
// All members that run together must estimate a state alike. A release that changes an estimate must
// therefore make it depend on the feature level of the state, never on the member's release.
type MemoryModel Level

// ownModel is the model of this release.
const ownModel = MemoryModel(KnownLevel)

// narrowModel is the last model that does not pack wide records. No state counts more under a later one.
const narrowModel MemoryModel = 6

// packs reports whether the model packs small objects and arrays.
func (m MemoryModel) packs() bool { return m >= 5 }

// item returns the memory of an item and its descendants in constant time.
func (m MemoryModel) item(item tree.Item) int64 {
	switch {
	case m > narrowModel:
		return item.Memory()
	case m.packs():
		return item.NarrowMemory()
	}
	return item.UnpackedMemory()
}

// value returns the memory of a new item with the given key and value.
func (m MemoryModel) value(key string, v tree.Value) int64 {
	switch {
	case m > narrowModel:
		return v.MemoryAt(key)
	case m.packs():
		return v.NarrowMemoryAt(key)
	}
	return v.UnpackedMemoryAt(key)
}

// packingSaves returns at least what the model saves by packing the direct children of item.
func (m MemoryModel) packingSaves(item tree.Item) int64 {
	if m > narrowModel {
		return item.PackingSaves()
	}
	return item.NarrowPackingSaves()
}

// items returns the memory of t with all that the on-leave operations can add. However many of those there are,
// they cannot take t beyond its count under narrowModel.
func (m MemoryModel) items(t *tree.Tree, onLeave deferredMemory) int64 {
	if m <= narrowModel {
		return m.item(t.Root()) + onLeave.narrow
	}
	return min(m.item(t.Root())+onLeave.wide, narrowModel.item(t.Root())) + onLeave.narrow
}

// State is like [State.Memory] under the model.
func (m MemoryModel) State(s State) int64 {
	return m.items(s.Tree, s.implied.onLeave) + indexMemory(s.Lives.Root(), s.Level) + rulesMemory(s.Settings) + s.implied.quotas
}

// Delta is like [State.MemoryDelta] under the model. Gross and Net also hold under all
// earlier models, but Alone does not.
func (m MemoryModel) Delta(s State, t Transaction) MemoryDelta {
	g := s.branchGrowth(m, t.Operations)
	if len(t.Else) > 0 {
		e := s.branchGrowth(m, t.Else)
		written := max(g.Gross-g.Unpacking, e.Gross-e.Unpacking)
		g.Gross, g.Net, g.Alone = max(g.Gross, e.Gross), max(g.Net, e.Net), max(g.Alone, e.Alone)
		g.Unpacking, g.Freed = g.Gross-written, min(g.Freed, e.Freed)
	}
	return g
}
