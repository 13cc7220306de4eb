package tree

// valueList gives access by position to the children of an array or object value. At most one field is set.
type valueList struct {
	members  []member
	elements []Value
}

func (v Value) list() valueList { return valueList{v.members(), v.elements()} }

func (l *valueList) len() int { return len(l.members) + len(l.elements) }

func (l *valueList) at(i int) (string, Value) {
	if l.members != nil {
		return l.members[i].key, l.members[i].value
	}
	return indexKey(i), l.elements[i]
}

// hasKeysOf reports whether c is packed and has exactly the keys of list.
func (c *children) hasKeysOf(list valueList) bool {
	if c.packed == nil || c.len() != list.len() {
		return false
	}
	b := c.block()
	for i, at := 0, b.first(); at < len(b); i++ {
		wanted, _ := list.at(i)
		key, next := b.key(at)
		if at = next; key != wanted {
			return false
		}
	}
	return true
}

// overwrite is the write of one value of a list over one entry of a block.
type overwrite struct {
	position uint8  // in the list
	simple   bool   // both are leaves, and the value is not a link
	from, to uint16 // the offsets of the entry in the old and in the new block
}

func countSimple(writes []overwrite) (n int) {
	for _, write := range writes {
		if write.simple {
			n++
		}
	}
	return n
}

// match appends an overwrite for each value of list that may differ from its entry in b. It stops at the
// first key that b lacks, and returns the number of values before that key.
func (b block) match(writes []overwrite, list valueList) (_ []overwrite, matched int) {
	for at := b.first(); at < len(b) && matched < list.len(); {
		key, content, next := b.entry(at)
		if wanted, value := list.at(matched); key == wanted {
			if simple := !b.isParent(content) && value.Kind() < Link; !simple || !value.Equal(b.value(content)) {
				writes = append(writes, overwrite{position: uint8(matched), simple: simple, from: uint16(at)})
			}
			matched++
		}
		at = next
	}
	return writes, matched
}

// overwritePacked writes the leading values of list over the packed children of old in one pass, and returns
// their number. The result and the undo steps are those of writing the values one by one, which copies
// the block for each. It stops before a new key, and when the result may no longer fit a block.
func (w writer) overwritePacked(old *record, list valueList) (r *record, changed bool, done int) {
	b, sum := old.children.block(), old.children.totals
	writes, done := b.match(make([]overwrite, 0, maxPackedChildren), list)
	if len(writes) == 0 {
		return old, false, done
	}
	var saved []record // the overwritten leaves, in one allocation
	if w.undo != nil {
		saved = make([]record, 0, countSimple(writes))
	}
	base, _ := b.header()
	next, copied, changes, nested := make(block, 0, scratchBytes), 0, writes[:0], old.children.inner > 0
	var replaced, tooLarge *record
	for _, write := range writes {
		var after record
		key, value := list.at(int(write.position))
		_, end := b.read(int(write.from), &after)
		grown := sum
		if write.simple {
			if grown.bytes += value.leafBytes() - after.value.leafBytes(); !grown.fitsBlock() {
				done = int(write.position)
				break
			}
			if *w.removed++; saved != nil {
				saved = append(saved, after)
				w.undo.keep(undoRestore, &saved[len(saved)-1], nil)
			}
			after.value = value
			after.touch(w.revision)
		} else {
			replaced, _ = b.copy(int(write.from))
			child, childChanged := w.apply(replaced, key, value)
			if !childChanged {
				continue
			}
			if grown.add(replaced.totals(), child.totals()); !grown.fitsBlock() || !child.packable() {
				tooLarge, done = child, int(write.position)+1
				break
			}
			after, nested = *child, true
		}
		next = append(next, b[copied:write.from]...)
		write.to = uint16(len(next))
		next, copied, changes, sum = appendEntry(next, &after, base), end, append(changes, write), grown
	}
	if len(changes) == 0 && tooLarge == nil {
		return old, false, done
	}
	r = old.own(w.owner)
	r.children.setOverwritten(append(next, b[copied:]...), changes, nested)
	r.children.totals, r.children.newest = sum, w.revision
	if tooLarge != nil {
		w.setChild(r, replaced, replaced.totals(), tooLarge)
	}
	return r, true, done
}

// setOverwritten replaces the block of c with next, which differs from it in the given entries.
func (c *children) setOverwritten(next block, changes []overwrite, nested bool) {
	old := c.block()
	c.setBlock(next, c.len(), nested)
	sum, update := old.sumToUpdate(len(changes), c.len())
	if update {
		for _, change := range changes {
			sum.subtract(old.digest(int(change.from)))
			sum.add(c.block().digest(int(change.to)))
		}
	}
	c.block().setSum(sum)
}
