package tree

// overwritePacked writes leaves, which are sorted, over the packed children of old in one pass. The result and
// the undo steps are those of writing the leaves one by one, which copies the block for each. If a key is
// new or the result cannot be packed, ok is false and nothing has changed.
func (w writer) overwritePacked(old *record, leaves []member) (r *record, changed, ok bool) {
	c := old.children
	b, bytes := c.block(), c.bytes
	type change struct{ at, leaf int }
	changes, matched := make([]change, 0, maxPackedLeaves), 0
	for at := b.first(); at < len(b) && matched < len(leaves); {
		key, value, next := b.member(at)
		if leaf := leaves[matched]; key == leaf.key && leaf.value.Kind() < Link {
			if !value.Equal(leaf.value) {
				changes, bytes = append(changes, change{at, matched}), bytes+leaf.value.leafBytes()-value.leafBytes()
			}
			matched++
		}
		at = next
	}
	if ok = matched == len(leaves) && bytes <= maxPackedBytes; !ok || len(changes) == 0 {
		return old, false, ok
	}

	// Updating the sum takes two hashes for each change, and computing it again one for each leaf.
	var sum digestSum
	if 2*len(changes) < c.length {
		sum = b.sum()
	}
	var saved []record
	if w.undo != nil {
		saved = make([]record, len(changes))
	}
	base, _ := b.header()
	next, copied, summed := make(block, 0, 2*scratchBytes), 0, sum != digestSum{}
	for i, change := range changes {
		var before record
		next = append(next, b[copied:change.at]...)
		copied = b.read(change.at, &before)
		after := before
		after.value = leaves[change.leaf].value
		after.touch(w.revision)
		next = appendLeaf(next, &after, base)
		if summed {
			sum.subtract(before.packedDigest())
			sum.add(after.packedDigest())
		}
		if saved != nil {
			saved[i] = before
			w.undo.keep(undoRestore, &saved[i], nil)
		}
	}
	next = append(next, b[copied:]...)
	next.setSum(sum)
	*w.removed += len(changes)
	r = old.own(w.owner)
	r.children.setBlock(next, c.length)
	r.children.bytes, r.children.newest = bytes, w.revision
	return r, true, true
}
