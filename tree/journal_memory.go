package tree

import "unsafe"

const (
	// pageMemory is about what a change of one child copies of its parent's pages.
	pageMemory = 1536
	// slotMemory is a child's share of its parent's pages, which may be half full.
	slotMemory = 24
	// parentMemory is what an array or object needs beyond itemMemory.
	parentMemory = 96
)

// RedoMemory estimates the most heap that [Edit.Redo] of w adds to the draft.
func (e *Edit) RedoMemory(w Write) int64 {
	size := w.Value.Size()
	items := size.Items + len(w.Path)
	return EstimateMemory(items, size.Bytes+size.LinkBytes) + int64(size.Parents)*parentMemory + e.pagesMemory(items)
}

// UndoMemory estimates the most heap that [Edit.Undo] of w adds to the draft. It builds nothing.
func (e *Edit) UndoMemory(w EncodedWrite) int64 {
	_, steps, _, records, _ := w.split()
	c := newUndoCursor(steps, records)
	c.skipStep(0)
	items, parents := c.steps.parents+c.old.items, c.steps.parents+c.old.parents
	return EstimateMemory(items, len(records)) + int64(parents)*parentMemory + e.pagesMemory(c.steps.items)
}

// pagesMemory estimates the pages that the draft copies to change the given number of items.
func (e *Edit) pagesMemory(items int) int64 {
	return min(int64(items)*pageMemory, int64(e.root.size())*slotMemory)
}

// DecodeMemory estimates the heap that the result of [EncodedWrite.Decode] takes. It builds nothing.
func (w EncodedWrite) DecodeMemory() int64 {
	p, steps, body, records, _ := w.split()
	s := skipper{scanner: scanner{src: body}}
	s.writeHeader(p)
	s.skip(0)
	bytes := int64(len(w) - len(steps) - len(records))
	return int64(unsafe.Sizeof(Write{})) + int64(s.items+len(p))*int64(unsafe.Sizeof(member{})+8) + bytes + bytes/8
}

// MemoryBeyond estimates the heap of the item and its descendants that they do not share with
// other, which is the item at the same path in a related tree, or the zero Item. It takes
// time proportional to their differences.
func (i Item) MemoryBeyond(other Item) int64 {
	switch a, b := other.rec, i.rec; {
	case i == other || !i.Exists():
		return 0
	case a == nil || b == nil || a.isLeaf() || b.isLeaf() || a.isPacked() || b.isPacked():
		return i.Memory()
	}
	bytes := EstimateMemory(1, len(i.rec.key)) + parentMemory
	w := pairWalker{visit: func(a, b *record) bool {
		bytes += Item{rec: b}.MemoryBeyond(Item{rec: a})
		return true
	}}
	w.children(other.rec, i.rec)
	return bytes + int64(w.steps)*slotMemory
}
