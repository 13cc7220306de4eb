package tree

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"weak"
)

// Order is the children of one item that pass a filter, sorted. The results of queries that
// differ only in their offset, limit, cursor or selected fields can share an Order, and then cost
// only what they return, in memory and in time per change. See Internals.ShareOrder.
//
// An Order is empty until its first [Order.Update]. It never changes a query's result. It is safe
// for concurrent use.
//
// It is exported for gstate's own packages.
type Order struct {
	query Query
	// short reports that the page for which Internals.ShareOrder has made the order is short. deferred is set by Defer.
	short, deferred bool
	// current is nil if the item has no children, or if the results are not incremental.
	current atomic.Pointer[orderVersion]
	// deferredAt is the item of the last update, while o is deferred.
	deferredAt atomic.Pointer[record]

	// mu guards derived, the last version made for another tree. Readers of the same past tree
	// share that version until the garbage collector frees it.
	mu      sync.Mutex
	derived weak.Pointer[orderVersion]
}

// orderVersion is the content of an Order for one version of its item.
type orderVersion struct {
	record *record
	source *mapState
}

// ShareOrder returns a query equal to q whose results use shared orders. It calls choose with a new
// Order for each map in q that has an offset, a limit or a cursor and is not inside another map.
// choose returns that Order, or an earlier one with an equal [Order.Query] and an equal result of [Order.Defer].
//
// A result is cheapest for the tree of the order's last update. For another tree, it also costs
// the differences between the two trees.
func (internals) ShareOrder(q Query, choose func(*Order) *Order) Query {
	if !q.shape.plain() && q.shape.incremental(nil) {
		q.shape = q.shape.share(q.at, choose)
	}
	return q
}

// share implements Internals.ShareOrder for the item at p. It returns s itself if s has no page.
func (s *shape) share(p Path, choose func(*Order) *Order) *shape {
	if s == nil || s.form != formFields && !s.isPage() {
		return s
	}
	shared := *s
	if s.isPage() {
		shared.order = choose(&Order{query: Query{at: p, shape: s.sourceShape()}, short: s.isShortPage()})
		return &shared
	}
	result := s
	for i, f := range s.fields {
		if f.shape.plain() {
			continue
		}
		if inner := f.shape.share(p.Child(f.key), choose); inner != f.shape {
			if result == s {
				result, shared.fields = &shared, slices.Clone(s.fields)
			}
			shared.fields[i].shape = inner
		}
	}
	return result
}

// Query returns the query that lists the keys in o. Its Internals.ResultMemory bounds the memory of
// an update.
func (o *Order) Query() Query { return o.query }

// Defer reports whether the page for which Internals.ShareOrder has just made o can be read from an index in t; see Internals.WithIndexes.
// If so, o stays empty until an [Order.Update] changes one of its children and finds no such index. Call Defer before o is used.
func (o *Order) Defer(t *Tree) bool {
	o.deferred = o.short && o.query.shape.inIndexOrder(t.root.descend(o.query.at)).items != nil
	return o.deferred
}

// isDeferred reports whether the pages of o, which may be nil, are read from an index.
func (o *Order) isDeferred() bool { return o != nil && o.deferred && o.current.Load() == nil }

// Update makes o hold the children in t, in time proportional to the changes since the last update.
func (o *Order) Update(t *Tree) {
	r, s, was := t.root.descend(o.query.at), o.query.shape, o.current.Load()
	checked := o.deferredAt.Swap(nil)
	if was != nil {
		checked = was.record
	}
	switch {
	case r == nil || r.isLeaf() || s.tooWide(r) || s.changesLinked(checked, r):
		o.current.Store(nil)
	case o.isDeferred() && s.staysDeferred(checked, r):
		o.deferredAt.Store(r)
	case was == nil:
		o.current.Store(&orderVersion{r, newMapState(s, r)})
	case !sameRecord(was.record, r):
		o.current.Store(&orderVersion{r, was.source.next(s, was.record, r)})
	}
}

// Memory returns the estimated heap size of o in bytes, without the items. It takes constant time.
func (o *Order) Memory() int64 {
	if v := o.current.Load(); v != nil {
		return v.source.size.structure
	}
	return 0
}

// currentAt returns the content of o if r is the item of its last update, and otherwise nil. The
// receiver may be nil.
func (o *Order) currentAt(r *record) *mapState {
	if v := o.version(); v != nil && sameRecord(v.record, r) {
		return v.source
	}
	return nil
}

func (o *Order) version() *orderVersion {
	if o == nil {
		return nil
	}
	return o.current.Load()
}

// sourceAt returns the content that o would have for r, or nil if o is nil, or is empty and not deferred.
func (o *Order) sourceAt(r *record) *mapState {
	current := o.version()
	switch {
	case current == nil && (o == nil || !o.deferred):
		return nil
	case current != nil && sameRecord(current.record, r):
		return current.source
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	v := o.derived.Value()
	switch basis := cmp.Or(current, v); {
	case v != nil && sameRecord(v.record, r):
		return v.source
	case basis == nil:
		v = &orderVersion{r, newMapState(o.query.shape, r)}
	default:
		v = &orderVersion{r, basis.source.next(o.query.shape, basis.record, r)}
	}
	o.derived = weak.Make(v)
	return v.source
}
