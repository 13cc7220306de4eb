package tree

// MemoryNotIn returns the approximate heap size in bytes of the parts of t that other does not
// share, which is what keeping t costs while other is kept too. It takes time proportional to the
// difference between the trees, and counts a subtree that other lacks in constant time.
func (internals) MemoryNotIn(t *Tree, other *Tree) int64 {
	// The walker takes one step for each slot of a page that is not shared.
	const slotBytes = 26
	var bytes int64
	var w pairWalker
	w.visit = func(own, theirs *record) bool {
		switch {
		case own == nil:
		case theirs == nil || own.isLeaf() || theirs.isLeaf() || own.isPacked() || theirs.isPacked():
			bytes += Item{rec: own}.Memory()
		default:
			bytes += itemMemory
			w.children(own, theirs)
		}
		return true
	}
	if t.root != other.root {
		w.visit(t.root, other.root)
	}
	return min(bytes+int64(w.steps)*slotBytes, t.Root().Memory())
}
