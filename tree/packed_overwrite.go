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
	from     uint16 // the offset of the entry in the old block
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
	for at := b.first(); at < len(b) && matched < list.len(); matched++ {
		key, value := list.at(matched)
		other, content, next := b.entry(at)
		if other != key {
			if at = b.find(key); at == 0 {
				break
			}
			_, content, next = b.entry(at)
		}
		if simple := !b.isParent(content) && value.Kind() < Link; !simple || !value.Equal(b.value(content)) {
			writes = append(writes, overwrite{position: uint8(matched), simple: simple, from: uint16(at)})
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
	writes, done := b.match(make([]overwrite, 0, maxKeptChildren), list)
	if len(writes) == 0 {
		return old, false, done
	}
	var saved []record // the overwritten leaves, in one allocation
	if w.undo != nil {
		saved = make([]record, 0, countSimple(writes))
	}
	base, _ := b.header()
	limits, addedSections := w.owner.limits(keepLimits()), 0
	fits := func(t totals) bool { return limits.fit(t) && old.children.sectionsFitAfter(t, addedSections) }
	entries, kept, changes, nested := make(block, 0, scratchBytes), len(b), writes[:0], false
	var replaced, tooLarge *record
	for _, write := range writes {
		var after record
		key, value := list.at(int(write.position))
		_, end := b.read(int(write.from), &after)
		grown := sum
		if write.simple {
			if grown.bytes += value.leafBytes() - after.value.leafBytes(); !fits(grown) {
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
			addedSections += child.sections() - replaced.sections()
			if grown.add(replaced.totals(), child.totals()); !fits(grown) || !child.packable() {
				tooLarge, done = child, int(write.position)+1
				break
			}
			after, nested = *child, true
		}
		entries, changes, sum = appendEntry(entries, &after, base), append(changes, write), grown
		kept -= end - int(write.from)
	}
	if len(changes) == 0 && tooLarge == nil {
		return old, false, done
	}
	r = old.own(w.owner)
	if r.children.setOverwritten(changes, entries, kept); nested {
		r.children.inner = r.children.block().inner()
	}
	r.children.totals, r.children.newest = sum, w.revision
	if tooLarge != nil {
		w.setChild(r, replaced, replaced.totals(), tooLarge)
	}
	return r, true, done
}

// setOverwritten replaces the block of c with one that has the next of entries in the place of each change.
// kept is the size of the rest of the block.
func (c *children) setOverwritten(changes []overwrite, entries block, kept int) {
	old, next, copied := c.block(), make(block, 0, kept+len(entries)), 0
	sum, update := old.sumToUpdate(len(changes), c.len())
	d, first := old.directory()
	for _, change := range changes {
		from := int(change.from)
		_, size := entries.key(0)
		next = append(append(next, old[copied:from]...), entries[:size]...)
		entries = entries[size:]
		if _, copied = old.key(from); len(d) > 0 && size != copied-from {
			directory(next[first-len(d):first]).shift(d.position(copied-first), size-(copied-from))
		}
		if update {
			sum.subtract(old.digest(from))
			sum.add(next.digest(len(next) - size))
		}
	}
	next = append(next, old[copied:]...)
	next.setSum(sum)
	c.packed, c.packedSize = &next[0], uint16(len(next))
}
