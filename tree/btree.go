package tree

import "slices"

// The size limits of a non-root page. With 63 records, a page's slice fits the 512-byte size class.
// A million children need 4 levels, so a change copies only a few kilobytes.
const (
	maxRecords = 63
	minRecords = maxRecords / 2
)

// page is a node of the copy-on-write B-tree that holds the children of one record. A page with n
// records has either 0 or n+1 child pages, and the keys in pages[i] lie between those of
// records[i-1] and records[i]. All leaf pages have the same depth. The root has at least 1 record,
// and every other page has minRecords <= len(records) <= maxRecords.
//
// Mutating methods take the draft's owner token. Those that return a page copy the receiver if
// necessary; the others require a receiver that the draft owns.
type page struct {
	owner        *owner
	records      []*record
	pages        []*page
	sum          digestSum // of all record digests in the subtree; valid if summed
	newest       uint64    // no record in the subtree has changed later; valid if summed, and too high after a removal
	size         int32     // records in the subtree; valid if summed
	summed       bool
	ownsPrefixes bool         // prefixes is a copy that no other page has
	prefixes     *prefixIndex // search index; nil for a small subtree and after most changes of the keys
	pending      uint64       // while hasPartialSum: bit i is set if sum and size omit records[i] and pages[i]
}

// own returns p if o owns it, and otherwise a copy that o owns, with capacity for one more record.
// In both cases the sum is incomplete until the page is published.
func (p *page) own(o *owner) *page {
	if p.owner == o {
		return p
	}
	c := &page{owner: o, records: cloneWithRoom(p.records), sum: p.sum, newest: p.newest, size: p.size, prefixes: p.prefixes, pending: p.pending}
	if p.pages != nil {
		c.pages = cloneWithRoom(p.pages)
	}
	return c
}

// cloneWithRoom returns a copy of s with capacity for one more element. The compiler fuses this form of make
// and copy, which halves the write barriers during a garbage collection.
func cloneWithRoom[T any](s []*T) []*T {
	c := make([]*T, len(s)+1)
	copy(c, s)
	return c[:len(s)]
}

// search returns the index of the record with the given key. If the key is not found, i is both its
// insertion point and the index of the child page that may hold it.
func (p *page) search(key string) (i int, found bool) {
	low, high := 0, len(p.records)
	if p.prefixes != nil {
		var whole bool
		if low, high, whole = p.prefixes.search(key, high); whole {
			return low, low < high
		}
	}
	for low < high {
		middle := (low + high) / 2
		switch order := CompareKeys(key, p.records[middle].key); {
		case order == 0:
			return middle, true
		case order < 0:
			high = middle
		default:
			low = middle + 1
		}
	}
	return low, false
}

// scan searches p linearly for key, ignoring child pages. It returns nil if there is no match.
func (p *page) scan(key string) *record {
	for _, r := range p.records {
		if r.key == key {
			return r
		}
	}
	return nil
}

// last returns the record with the greatest key.
func (p *page) last() *record {
	for p.pages != nil {
		p = p.pages[len(p.pages)-1]
	}
	return p.records[len(p.records)-1]
}

// walk calls yield for each record of the subtree in order. It stops and returns false if yield
// does.
func (p *page) walk(yield func(*record) bool) bool {
	for i, r := range p.records {
		if p.pages != nil && !p.pages[i].walk(yield) {
			return false
		}
		if !yield(r) {
			return false
		}
	}
	return p.pages == nil || p.pages[len(p.records)].walk(yield)
}

// walkNewer is like walk, but skips the records that have not changed after the revision since. The layout of the
// pages decides only how long that takes.
func (p *page) walkNewer(since uint64, yield func(*record) bool) bool {
	if p.summed && p.newest <= since {
		return true
	}
	for i, r := range p.records {
		if p.pages != nil && !p.pages[i].walkNewer(since, yield) {
			return false
		}
		if r.newest() > since && !yield(r) {
			return false
		}
	}
	return p.pages == nil || p.pages[len(p.records)].walkNewer(since, yield)
}

// count returns the number of records in the subtree.
func (p *page) count() int {
	if p.summed {
		return int(p.size)
	}
	return p.countBefore(len(p.pages)) + len(p.records)
}

// countBefore returns the number of records in the subtrees of the first n child pages.
func (p *page) countBefore(n int) int {
	count := 0
	for _, beneath := range p.pages[:min(n, len(p.pages))] {
		count += beneath.count()
	}
	return count
}

// position returns the number of records in the subtree that sort before key.
func (p *page) position(key string) int {
	i, found := p.search(key)
	switch {
	case found:
		return i + p.countBefore(i+1)
	case p.pages == nil:
		return i
	}
	return i + p.countBefore(i) + p.pages[i].position(key)
}

// walkFrom is like walk, but skips the first n records.
func (p *page) walkFrom(n int, yield func(*record) bool) bool {
	for i, r := range p.records {
		if p.pages != nil {
			beneath := p.pages[i].count()
			if n < beneath && !p.pages[i].walkFrom(n, yield) {
				return false
			}
			n = max(n-beneath, 0)
		}
		if n > 0 {
			n--
		} else if !yield(r) {
			return false
		}
	}
	return p.pages == nil || p.pages[len(p.records)].walkFrom(n, yield)
}

// walkFromKey is like walk, but skips the records that sort before key.
func (p *page) walkFromKey(key string, yield func(*record) bool) bool {
	i, found := p.search(key)
	if !found && p.pages != nil && !p.pages[i].walkFromKey(key, yield) {
		return false
	}
	for ; i < len(p.records); i++ {
		if !yield(p.records[i]) || p.pages != nil && !p.pages[i+1].walk(yield) {
			return false
		}
	}
	return true
}

// put adds r or replaces the record with the same key. The returned page may exceed maxRecords by
// one, in which case the caller must split it.
func (p *page) put(o *owner, r *record) (self *page, added bool) {
	p = p.own(o)
	i, found := p.search(r.key)
	switch {
	case found:
		p.subtractEntry(i)
		p.records[i] = r
	case p.pages == nil:
		p.insertLeaf(i, r)
		added = true
	default:
		p.subtractEntry(i)
		p.pages[i], added = p.pages[i].put(o, r)
		if len(p.pages[i].records) > maxRecords {
			p.split(o, i)
		}
	}
	return p, added
}

// insertLeaf inserts r into a leaf page. It keeps the search index and the partial sum if it can,
// because rebuilding them reads every record of the page.
func (p *page) insertLeaf(i int, r *record) {
	p.records = slices.Insert(p.records, i, r)
	if p.prefixes == nil || len(p.records) > maxRecords || !p.prefixes.covers(r.key) {
		p.prefixes = nil
		return
	}
	p.ownPrefixes().insert(i, len(p.records), r.key)
	before := p.pending & (1<<i - 1)
	p.pending = (p.pending-before)<<1 | 1<<i | before
}

// removeLeaf removes record i from a leaf page. Like insertLeaf, it keeps the search index and the partial
// sum if it can.
func (p *page) removeLeaf(i int) {
	p.subtractEntry(i)
	p.records = slices.Delete(p.records, i, i+1)
	outermost := i == 0 || i == len(p.records)
	if p.prefixes == nil || len(p.records) < minRecords || outermost && len(commonPrefix(p.records)) != int(p.prefixes.length) {
		p.prefixes = nil
		return
	}
	p.ownPrefixes().remove(i, len(p.records))
	p.pending = p.pending>>(i+1)<<i | p.pending&(1<<i-1)
}

// ownPrefixes returns the search index, which it first copies if another page has it too.
func (p *page) ownPrefixes() *prefixIndex {
	if !p.ownsPrefixes {
		p.prefixes, p.ownsPrefixes = new(*p.prefixes), true
	}
	return p.prefixes
}

// split moves the upper half of pages[i], which o must own, to a new right sibling, and the median
// record up into p. The upper half is copied so that the halves share no backing array.
func (p *page) split(o *owner, i int) {
	left := p.pages[i]
	p.prefixes, left.prefixes = nil, nil
	middle := len(left.records) / 2
	right := &page{owner: o, records: slices.Clone(left.records[middle+1:])}
	p.records = slices.Insert(p.records, i, left.records[middle])
	p.pages = slices.Insert(p.pages, i+1, right)
	left.records = slices.Delete(left.records, middle, len(left.records))
	if left.pages != nil {
		right.pages = slices.Clone(left.pages[middle+1:])
		left.pages = slices.Delete(left.pages, middle+1, len(left.pages))
	}
}

// remove deletes the record with the given key, which must exist. The returned page may be one
// short of minRecords, in which case the caller must fill it.
func (p *page) remove(o *owner, key string) *page {
	p = p.own(o)
	i, found := p.search(key)
	switch {
	case found && p.pages == nil:
		p.removeLeaf(i)
	case found:
		// Records can be deleted only from leaf pages, so replace this one with its predecessor.
		p.records[i], p.prefixes = p.pages[i].last(), nil
		p.pages[i] = p.pages[i].remove(o, p.records[i].key)
		p.fill(o, i)
	default:
		p.subtractEntry(i)
		p.pages[i] = p.pages[i].remove(o, key)
		p.fill(o, i)
	}
	return p
}

// fill ensures that pages[i], which o must own, has at least minRecords records. It borrows a
// record from a sibling if possible, and otherwise merges with a sibling.
func (p *page) fill(o *owner, i int) {
	switch {
	case len(p.pages[i].records) >= minRecords:
	case i > 0 && len(p.pages[i-1].records) > minRecords:
		p.rotateRight(o, i-1)
	case i+1 < len(p.pages) && len(p.pages[i+1].records) > minRecords:
		p.rotateLeft(o, i)
	case i > 0:
		p.join(o, i-1)
	default:
		p.join(o, i)
	}
}

// rotateRight moves the last record of pages[i] up into p, and the old separator down to the front
// of pages[i+1].
func (p *page) rotateRight(o *owner, i int) {
	left, right := p.pages[i].own(o), p.pages[i+1]
	p.prefixes, left.prefixes, right.prefixes = nil, nil, nil
	p.pages[i] = left
	end := len(left.records) - 1
	right.records = slices.Insert(right.records, 0, p.records[i])
	p.records[i] = left.records[end]
	left.records = slices.Delete(left.records, end, end+1)
	if left.pages != nil {
		right.pages = slices.Insert(right.pages, 0, left.pages[end+1])
		left.pages = slices.Delete(left.pages, end+1, end+2)
	}
}

// rotateLeft moves the first record of pages[i+1] up into p, and the old separator down to the end
// of pages[i].
func (p *page) rotateLeft(o *owner, i int) {
	left, right := p.pages[i], p.pages[i+1].own(o)
	p.prefixes, left.prefixes, right.prefixes = nil, nil, nil
	p.pages[i+1] = right
	left.records = append(left.records, p.records[i])
	p.records[i] = right.records[0]
	right.records = slices.Delete(right.records, 0, 1)
	if right.pages != nil {
		left.pages = append(left.pages, right.pages[0])
		right.pages = slices.Delete(right.pages, 0, 1)
	}
}

// join merges records[i] and pages[i+1] into pages[i].
func (p *page) join(o *owner, i int) {
	left, right := p.pages[i].own(o), p.pages[i+1]
	p.prefixes, left.prefixes = nil, nil
	p.pages[i] = left
	left.records = append(append(left.records, p.records[i]), right.records...)
	left.pages = append(left.pages, right.pages...)
	p.records = slices.Delete(p.records, i, i+1)
	p.pages = slices.Delete(p.pages, i+1, i+2)
}

// newPages bulk-loads a B-tree and returns its root, or nil if records is empty. The records must
// be sorted and have distinct keys. Each page copies its part of the slice, so that no page retains
// another's memory.
func newPages(o *owner, records []*record) *page {
	if len(records) == 0 {
		return nil
	}
	full := maxRecords + 1
	for full <= len(records) {
		full *= maxRecords + 1
	}
	return packPage(o, records, full)
}

// packPage builds a subtree over records, with as few child pages as possible, evenly filled. The
// argument full sets the height: it is 1 more than the capacity of a subtree of that height.
//
// Sizes are counted in gaps (records + 1): a page with n children of m gaps each has n*m gaps. The
// root has more gaps than one child can hold, so each of its n >= 2 children is at least half full,
// and so are all their descendants.
func packPage(o *owner, records []*record, full int) *page {
	if full == maxRecords+1 {
		return &page{owner: o, records: slices.Clone(records)}
	}
	full /= maxRecords + 1
	gaps := len(records) + 1
	n := (gaps + full - 1) / full
	p := &page{owner: o, records: make([]*record, 0, n-1), pages: make([]*page, 0, n)}
	for i := range n {
		from, to := gaps*i/n, gaps*(i+1)/n-1
		p.pages = append(p.pages, packPage(o, records[from:to], full))
		if to < len(records) {
			p.records = append(p.records, records[to])
		}
	}
	return p
}
