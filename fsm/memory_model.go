package fsm

import (
	"example.com/gstate/fsm/protocol"
	"example.com/gstate/tree"
)

// itemMemory returns the memory of an item and its descendants in constant time.
func itemMemory(m protocol.MemoryModel, item tree.Item) int64 {
	switch {
	case m > protocol.NarrowModel:
		return item.Memory()
	case m.Packs():
		return tree.Internals.NarrowMemory(item)
	}
	return tree.Internals.UnpackedMemory(item)
}

// valueMemory returns the memory of a new item with the given key and value.
func valueMemory(m protocol.MemoryModel, key string, v tree.Value) int64 {
	switch {
	case m > protocol.NarrowModel:
		return tree.Internals.MemoryAt(v, key)
	case m.Packs():
		return tree.Internals.NarrowMemoryAt(v, key)
	}
	return tree.Internals.UnpackedMemoryAt(v, key)
}

// packingSaves returns at least what the model saves by packing the direct children of item.
func packingSaves(m protocol.MemoryModel, item tree.Item) int64 {
	if m > protocol.NarrowModel {
		return tree.Internals.PackingSaves(item)
	}
	return tree.Internals.NarrowPackingSaves(item)
}

// treeMemory returns the memory of t with all that the on-leave operations can add. However many of those there are,
// they cannot take t beyond its count under NarrowModel.
func treeMemory(m protocol.MemoryModel, t *tree.Tree, onLeave protocol.DeferredMemory) int64 {
	if m <= protocol.NarrowModel {
		return itemMemory(m, t.Root()) + onLeave.Narrow
	}
	return min(itemMemory(m, t.Root())+onLeave.Wide, itemMemory(protocol.NarrowModel, t.Root())) + onLeave.Narrow
}

// MemoryUnder is like [State.Memory] under the given model.
func (s State) MemoryUnder(m protocol.MemoryModel) int64 {
	return treeMemory(m, s.Tree, s.implied.onLeave) + indexMemory(s.Lives.Root(), s.Level) + rulesMemory(s.Settings) + s.implied.quotas
}

// memoryDeltaUnder is like [State.MemoryDelta] under the given model. Gross and Net also hold under all
// earlier models, but Alone does not.
func (s State) memoryDeltaUnder(m protocol.MemoryModel, t protocol.Transaction) MemoryDelta {
	g := s.branchGrowth(m, t.Operations)
	if len(t.Else) > 0 {
		e := s.branchGrowth(m, t.Else)
		written := max(g.Gross-g.Unpacking, e.Gross-e.Unpacking)
		g.Gross, g.Net, g.Alone = max(g.Gross, e.Gross), max(g.Net, e.Net), max(g.Alone, e.Alone)
		g.Unpacking, g.Freed = g.Gross-written, min(g.Freed, e.Freed)
	}
	return g
}
