package tree

import (
	"slices"
	"sort"
	"sync/atomic"
)

// listEntry is one selected child. Its result is a lazily built value if the inner shape is
// plain, and a part otherwise. It is immutable except for that value.
type listEntry struct {
	candidate
	part  *part
	value atomic.Pointer[Value]
}

// newListEntry returns an empty entry with room for the given number of sort values. One value, which is the common
// case, shares the entry's allocation, because a search of a long list mostly waits for memory.
func newListEntry(sortFields int) *listEntry {
	if sortFields != 1 {
		return new(listEntry)
	}
	both := new(struct {
		entry listEntry
		by    [1]Value
		has   [1]bool
	})
	both.entry.by, both.entry.has = both.by[:], both.has[:]
	return &both.entry
}

// entryList is an immutable sorted list of entries with access by position. It is a
// B+ tree, so an edit copies one chunk on each level and shares the others.
type entryList struct {
	root *chunk // nil if the list is empty
}

// chunk is a node of an entryList. It is not empty, and has either entries or chunks.
// All entries are at the same depth.
type chunk struct {
	mark    atomic.Pointer[chunkMark]
	entries []*listEntry
	chunks  []*chunk
	size    int // entries in and below it
}

// chunkMark identifies, by its address, the edit that may change a chunk in place. After that edit has ended, a search
// may replace the chunk's mark with one that has orders. Sharing one field keeps a chunk at 64 bytes. A mark is immutable.
type chunkMark struct {
	orders *checkedOrder
}

const (
	maxChunk  = 64           // a wider chunk is split
	joinChunk = maxChunk / 2 // neighbors that are no wider together are joined
)

// newChunk returns a chunk with copies of entries and chunks, of which one is empty.
func newChunk(owner *chunkMark, entries []*listEntry, chunks []*chunk) *chunk {
	c := &chunk{entries: slices.Clone(entries), chunks: slices.Clone(chunks), size: len(entries)}
	c.mark.Store(owner)
	for _, inner := range chunks {
		c.size += inner.size
	}
	return c
}

func (c *chunk) width() int { return len(c.entries) + len(c.chunks) }

func (c *chunk) isLeaf() bool { return len(c.chunks) == 0 }

func (c *chunk) first() *listEntry {
	for !c.isLeaf() {
		c = c.chunks[0]
	}
	return c.entries[0]
}

func (c *chunk) height() (height int) {
	for ; !c.isLeaf(); c = c.chunks[0] {
		height++
	}
	return height
}

// down returns the inner chunk that holds a position of c, and the position within it.
func (c *chunk) down(position int) (*chunk, int) {
	i := 0
	for ; position >= c.chunks[i].size; i++ {
		position -= c.chunks[i].size
	}
	return c.chunks[i], position
}

// branch returns the index of the last inner chunk whose first entry does not satisfy
// is, or 0 if there is none. The predicate must be monotonic.
func (c *chunk) branch(is func(*listEntry) bool) int {
	return sort.Search(len(c.chunks)-1, func(i int) bool { return is(c.chunks[i+1].first()) })
}

// newEntryList returns the list of entries, which are sorted.
func newEntryList(entries []*listEntry) entryList {
	var level []*chunk
	for part := range slices.Chunk(entries, joinChunk) {
		level = append(level, newChunk(nil, part, nil))
	}
	for len(level) > 1 {
		var above []*chunk
		for part := range slices.Chunk(level, joinChunk) {
			above = append(above, newChunk(nil, nil, part))
		}
		level = above
	}
	if len(level) == 0 {
		return entryList{}
	}
	return entryList{level[0]}
}

// length returns the number of entries.
func (l entryList) length() int {
	if l.root == nil {
		return 0
	}
	return l.root.size
}

// at returns the entry at a position.
func (l entryList) at(position int) *listEntry {
	c := l.cursor(position)
	return c.entry()
}

// search returns the first position whose entry satisfies is, or the length if there is
// none. The predicate must be monotonic.
func (l entryList) search(is func(*listEntry) bool) (position int) {
	c := l.root
	if c == nil {
		return 0
	}
	for !c.isLeaf() {
		i := c.branch(is)
		for _, before := range c.chunks[:i] {
			position += before.size
		}
		c = c.chunks[i]
	}
	return position + sort.Search(len(c.entries), func(i int) bool { return is(c.entries[i]) })
}

// listEdit changes a list. It copies each chunk at most once.
type listEdit struct {
	entryList
	compare func(a, b *listEntry) int
	owner   *chunkMark
}

func (l entryList) edit(compare func(a, b *listEntry) int) *listEdit {
	return &listEdit{l, compare, new(chunkMark)}
}

// list returns the changed list and ends the edit.
func (e *listEdit) list() entryList { return e.entryList }

// find returns the entry that compares as equal to one, which must exist.
func (e *listEdit) find(one *listEntry) *listEntry {
	return e.at(e.search(func(other *listEntry) bool { return e.compare(other, one) >= 0 }))
}

// put adds an entry, or replaces the one that compares as equal. It returns the replaced entry, or nil.
func (e *listEdit) put(one *listEntry) (old *listEntry) {
	if e.root == nil {
		e.root = newChunk(e.owner, nil, nil)
	}
	e.root, old = e.change(e.root, one, true)
	if e.root.width() > maxChunk {
		e.root = newChunk(e.owner, nil, e.halves(e.root))
	}
	return old
}

// remove removes and returns the entry that compares as equal, which must exist.
func (e *listEdit) remove(one *listEntry) (old *listEntry) {
	e.root, old = e.change(e.root, one, false)
	for len(e.root.chunks) == 1 {
		e.root = e.root.chunks[0]
	}
	if e.root.size == 0 {
		e.root = nil
	}
	return old
}

// change returns c with the entry put or removed, and the entry that it displaces, if any. The chunk may be empty or too wide.
func (e *listEdit) change(c *chunk, one *listEntry, put bool) (_ *chunk, old *listEntry) {
	if c.mark.Load() != e.owner {
		c = &chunk{entries: slices.Clone(c.entries), chunks: slices.Clone(c.chunks), size: c.size}
		c.mark.Store(e.owner)
	}
	if c.isLeaf() {
		position, found := slices.BinarySearchFunc(c.entries, one, e.compare)
		if found {
			old = c.entries[position]
		}
		switch {
		case !put:
			c.entries = slices.Delete(c.entries, position, position+1)
		case found:
			c.entries[position] = one
		default:
			c.entries = slices.Insert(c.entries, position, one)
		}
		c.size = len(c.entries)
		return c, old
	}
	i := c.branch(func(other *listEntry) bool { return e.compare(other, one) > 0 })
	c.size -= c.chunks[i].size
	c.chunks[i], old = e.change(c.chunks[i], one, put)
	c.size += c.chunks[i].size
	if !put || old == nil { // a replacement changes no width
		e.rebalance(c, i)
	}
	return c, old
}

// rebalance drops, splits or joins the inner chunk i of c after a change.
func (e *listEdit) rebalance(c *chunk, i int) {
	switch inner := c.chunks[i]; {
	case inner.size == 0:
		c.chunks = slices.Delete(c.chunks, i, i+1)
	case inner.width() > maxChunk:
		c.chunks = slices.Replace(c.chunks, i, i+1, e.halves(inner)...)
	default:
		for j := max(i-1, 0); j <= i && j+1 < len(c.chunks); j++ {
			if a, b := c.chunks[j], c.chunks[j+1]; a.width()+b.width() <= joinChunk {
				joined := newChunk(e.owner, slices.Concat(a.entries, b.entries), slices.Concat(a.chunks, b.chunks))
				c.chunks = slices.Replace(c.chunks, j, j+2, joined)
				return
			}
		}
	}
}

func (e *listEdit) halves(c *chunk) []*chunk {
	i, j := len(c.entries)/2, len(c.chunks)/2
	return []*chunk{newChunk(e.owner, c.entries[:i], c.chunks[:j]), newChunk(e.owner, c.entries[i:], c.chunks[j:])}
}

// listCursor is a position in a list.
type listCursor struct {
	root  *chunk
	place int
	rest  []*listEntry // the remainder of the current leaf chunk
}

// cursor returns a cursor at the given position.
func (l entryList) cursor(position int) listCursor {
	at := listCursor{root: l.root, place: position}
	if position < l.length() {
		c := l.root
		for !c.isLeaf() {
			c, position = c.down(position)
		}
		at.rest = c.entries[position:]
	}
	return at
}

// entry returns the entry at the cursor, or nil at the end.
func (c *listCursor) entry() *listEntry {
	if len(c.rest) == 0 {
		return nil
	}
	return c.rest[0]
}

// skip advances by n entries.
func (c *listCursor) skip(n int) {
	if n < len(c.rest) {
		c.place, c.rest = c.place+n, c.rest[n:]
	} else {
		*c = entryList{c.root}.cursor(c.place + n)
	}
}

// shared returns the number of entries that follow both cursors in the largest chunk
// that their lists share there.
func (c *listCursor) shared(other *listCursor) int {
	if len(c.rest) == 0 || len(other.rest) == 0 || &c.rest[0] != &other.rest[0] {
		return 0
	}
	a, i, b, j := c.root, c.place, other.root, other.place
	for a != b {
		if a.height() >= b.height() {
			a, i = a.down(i)
		} else {
			b, j = b.down(j)
		}
	}
	return a.size - i
}

// listWindow is a cursor with the number of entries remaining in its window.
type listWindow struct {
	cursor    listCursor
	remaining int
}

// all returns the window of the whole list.
func (l entryList) all() listWindow { return listWindow{l.cursor(0), l.length()} }

// entry returns the entry at the cursor, or nil at the end of the window.
func (w *listWindow) entry() *listEntry {
	if w.remaining <= 0 {
		return nil
	}
	return w.cursor.entry()
}

func (w *listWindow) skip(n int) {
	w.cursor.skip(n)
	w.remaining -= n
}

// windowPair merges the windows of two lists that have the same sort order.
type windowPair struct {
	left, right listWindow
}

// next returns the next pair of entries, skipping those with the same record. If one entry sorts
// first, it is returned alone. Both are nil at the end of both windows.
func (w *windowPair) next(s *selection) (x, y *listEntry) {
	for {
		n := min(w.left.cursor.shared(&w.right.cursor), w.left.remaining, w.right.remaining)
		if x, y = w.left.entry(), w.right.entry(); n <= 0 && x != nil && y != nil && x.record == y.record {
			n = 1
		}
		if n <= 0 {
			break
		}
		w.left.skip(n)
		w.right.skip(n)
	}
	if x != nil && y != nil {
		switch order := s.compareEntries(x, y); {
		case order < 0:
			y = nil
		case order > 0:
			x = nil
		}
	}
	if x != nil {
		w.left.skip(1)
	}
	if y != nil {
		w.right.skip(1)
	}
	return x, y
}
