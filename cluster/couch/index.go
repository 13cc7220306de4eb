package couch

import (
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// index orders the documents of one database in one tree, so that a listing costs only what it returns.
// The tree's own order serves neither listing: it is by key and not by ID, and it has no order by
// revision. An index is immutable.
type index struct {
	tree *tree.Tree
	// byID holds the existing documents, all with revision 0.
	byID *sorted
	// byChange holds the positions of the existing and the deleted documents.
	byChange *sorted
	// unsettled holds the documents for which isUnsettled is true, all with revision 0.
	unsettled *sorted
}

// backlog returns the unsettled documents of x: those that need a tombstone, and the existing and
// the deleted ones that only need a copy.
func (d database) backlog(x index) (gone, existing, buried []string) {
	for n := range x.unsettled.len() {
		p := x.unsettled.at(n)
		switch {
		case x.byID.has(p):
			existing = append(existing, p.id)
		case d.get(x.tree, p.id).recorded:
			buried = append(buried, p.id)
		default:
			gone = append(gone, p.id)
		}
	}
	return gone, existing, buried
}

// entry returns the position of a document, whether it has one, and whether the document exists.
// Unlike get, it does not hash the content.
func (d database) entry(t *tree.Tree, id string) (at position, listed, exists bool) {
	item, tombstone := d.lookup(t, id)
	if item.Exists() {
		return position{item.Newest(), id}, true, true
	}
	_, err := parseHistory(tombstone.Value().Str())
	return position{tombstone.Newest(), id}, err == nil, false
}

const (
	// idBytes is the memory of one document ID in a set or an index, beside its text.
	idBytes = 80
	// documentBytes is the memory of one document while an index or a list of changes is built.
	documentBytes = 512
)

func (d database) buildIndex(t *tree.Tree) index {
	root, _ := t.Get(d.path)
	ids := make(map[string]bool, root.Len())
	for key, child := range root.Children() {
		if !strings.HasPrefix(key, "_") {
			collectIDs(child, key, ids)
		}
	}
	buried, _ := root.Child(tombstones)
	for id := range buried.Children() {
		ids[id] = true
	}
	copies, _ := t.Get(d.known())
	for id := range copies.Children() {
		ids[id] = true
	}
	var byID, byChange, unsettled []position
	for id := range ids {
		if d.isUnsettled(t, id) {
			unsettled = append(unsettled, position{id: id})
		}
		at, listed, exists := d.entry(t, id)
		if listed {
			byChange = append(byChange, at)
		}
		if exists {
			byID = append(byID, position{id: id})
		}
	}
	slices.SortFunc(byID, position.compare)
	slices.SortFunc(byChange, position.compare)
	slices.SortFunc(unsettled, position.compare)
	return index{t, sortedOf(byID), sortedOf(byChange), sortedOf(unsettled)}
}

// advanceIndex returns the index of t, given that of another tree.
func (d database) advanceIndex(x index, t *tree.Tree) index {
	ids := d.touched(x.tree, t)
	copies := d.known()
	for difference := range tree.DiffAt(x.tree, t, copies) {
		if len(difference.Path) > len(copies) {
			ids[difference.Path[len(copies)]] = true
		}
	}
	if len(ids) > x.byChange.len()/2 || !d.isSame(x.tree, t) {
		return d.buildIndex(t) // a scan is cheaper than that many updates
	}
	for id := range ids {
		was, wasListed, existed := d.entry(x.tree, id)
		is, listed, exists := d.entry(t, id)
		if wasListed {
			x.byChange = x.byChange.without(was)
		}
		if listed {
			x.byChange = x.byChange.with(is)
		}
		if existed && !exists {
			x.byID = x.byID.without(position{id: id})
		} else if exists && !existed {
			x.byID = x.byID.with(position{id: id})
		}
		if x.unsettled.has(position{id: id}) {
			x.unsettled = x.unsettled.without(position{id: id})
		}
		if d.isUnsettled(t, id) {
			x.unsettled = x.unsettled.with(position{id: id})
		}
	}
	x.tree = t
	return x
}

// indexIdleTime is how long an unused index is kept. An index holds an old tree in memory.
const indexIdleTime = 5 * time.Minute

// indexCache holds the latest index of each database that is in use. The zero value is empty.
type indexCache struct {
	mu    sync.Mutex // guards slots and their timers
	slots map[string]*indexSlot
}

type indexSlot struct {
	expiry *time.Timer
	// job holds the memory of the index. If it is shed, the slot expires.
	job *account.Job
	// mu guards index. It is held during an update, so that concurrent requests share the work.
	mu    sync.Mutex
	index index
}

// get returns an index of the database in t or in a later tree.
func (c *indexCache) get(d database, t *tree.Tree, memory *account.Account) index {
	root, exists := t.Get(d.path)
	if !exists {
		return index{tree: t} // requests for arbitrary names must not fill the cache
	}
	slot := c.slot(d.name, memory)
	if slot.isStale(t) {
		// Waiting for memory with the slot locked could block the request that has the memory.
		buried, _ := root.Child(tombstones)
		d.reserve(int64(root.Len()+buried.Len()) * documentBytes)
	}
	slot.mu.Lock()
	defer slot.mu.Unlock()
	if slot.index.tree == nil {
		slot.index = d.buildIndex(t)
	} else if slot.index.tree.Revision() < t.Revision() {
		slot.index = d.advanceIndex(slot.index, t)
	}
	slot.job.Record(account.Watches, int64(slot.index.byID.len()+slot.index.byChange.len()+slot.index.unsettled.len())*idBytes)
	slot.job.Keep(slot.index.tree)
	return slot.index
}

// isStale reports whether the slot's index must be built or advanced for t.
func (s *indexSlot) isStale(t *tree.Tree) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.index.tree == nil || s.index.tree.Revision() < t.Revision()
}

// slot returns the slot of a database and postpones its expiry.
func (c *indexCache) slot(name string, memory *account.Account) *indexSlot {
	c.mu.Lock()
	defer c.mu.Unlock()
	if slot, ok := c.slots[name]; ok && slot.expiry.Stop() {
		slot.expiry.Reset(indexIdleTime)
		return slot
	}
	if c.slots == nil {
		c.slots = make(map[string]*indexSlot)
	}
	slot := &indexSlot{job: memory.Begin()}
	slot.expiry = time.AfterFunc(indexIdleTime, func() {
		c.mu.Lock()
		defer c.mu.Unlock()
		if slot.job.End(); c.slots[name] == slot {
			delete(c.slots, name)
		}
	})
	slot.job.OnShed(func(error) { slot.expiry.Reset(0) })
	c.slots[name] = slot
	return slot
}

// listing is a sequence of documents that are read on demand.
type listing struct {
	len int
	at  func(n int) document
}

func listingOf(documents []document) listing {
	return listing{len(documents), func(n int) document { return documents[n] }}
}

// listing returns the documents of set, which belongs to x, with ranks in [from, to).
func (x index) listing(d database, set *sorted, from, to int) listing {
	return listing{max(to-from, 0), func(n int) document { return d.get(x.tree, set.at(from+n).id) }}
}

func (l listing) reversed() listing {
	return listing{l.len, func(n int) document { return l.at(l.len - 1 - n) }}
}

// sorted is an immutable set of positions that finds an element by rank, and a rank by element, in
// logarithmic expected time. It is a randomized binary search tree. Nil is the empty set.
type sorted struct {
	left, right *sorted
	element     position
	size        int
}

func newSorted(left *sorted, element position, right *sorted) *sorted {
	return &sorted{left, right, element, left.len() + 1 + right.len()}
}

// sortedOf returns the set of the given elements, which must be in ascending order.
func sortedOf(elements []position) *sorted {
	if len(elements) == 0 {
		return nil
	}
	middle := len(elements) / 2
	return newSorted(sortedOf(elements[:middle]), elements[middle], sortedOf(elements[middle+1:]))
}

func (s *sorted) len() int {
	if s == nil {
		return 0
	}
	return s.size
}

// at returns the element that has rank smaller ones. rank must be less than s.len().
func (s *sorted) at(rank int) position {
	switch smaller := s.left.len(); {
	case rank < smaller:
		return s.left.at(rank)
	case rank > smaller:
		return s.right.at(rank - smaller - 1)
	}
	return s.element
}

// rank returns the number of elements before p, counting p itself if inclusive is set.
func (s *sorted) rank(p position, inclusive bool) (n int) {
	for s != nil {
		if order := s.element.compare(p); order < 0 || order == 0 && inclusive {
			n, s = n+s.left.len()+1, s.right
		} else {
			s = s.left
		}
	}
	return n
}

func (s *sorted) has(p position) bool { return s.rank(p, true) > s.rank(p, false) }

// with returns s and p, which must not be in s.
func (s *sorted) with(p position) *sorted {
	switch {
	case rand.IntN(s.len()+1) == 0: // every element is equally likely to be the root
		before, after := s.split(p)
		return newSorted(before, p, after)
	case p.compare(s.element) < 0:
		return newSorted(s.left.with(p), s.element, s.right)
	}
	return newSorted(s.left, s.element, s.right.with(p))
}

func (s *sorted) without(p position) *sorted {
	switch {
	case s == nil:
		return nil
	case p == s.element:
		return s.left.join(s.right)
	case p.compare(s.element) < 0:
		return newSorted(s.left.without(p), s.element, s.right)
	}
	return newSorted(s.left, s.element, s.right.without(p))
}

// split returns the elements before p, and the others.
func (s *sorted) split(p position) (before, after *sorted) {
	if s == nil {
		return nil, nil
	}
	if s.element.compare(p) < 0 {
		before, after = s.right.split(p)
		return newSorted(s.left, s.element, before), after
	}
	before, after = s.left.split(p)
	return before, newSorted(after, s.element, s.right)
}

// join returns the union of s and after, whose elements must all follow those of s.
func (s *sorted) join(after *sorted) *sorted {
	switch {
	case s == nil:
		return after
	case after == nil:
		return s
	case rand.IntN(s.size+after.size) < s.size:
		return newSorted(s.left, s.element, s.right.join(after))
	}
	return newSorted(s.join(after.left), after.element, after.right)
}
