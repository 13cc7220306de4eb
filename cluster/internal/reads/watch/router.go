package watch

import (
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// router has the routes of one axis. It compares the trees once for all that have a slice. The registry's mutex guards it.
type router struct {
	// axis is one of the routes, and path is that of their collection.
	axis   *tree.Route
	path   tree.Path
	routes map[string]*route // by Values
	// early has the routes of queries that have started before the crowd.
	early []*route
	// opening guards scans, which counts the long scans of the collection.
	opening turn
	scans   int

	// The other fields are zero while no route has a slice.
	match   *tree.Match[*router]
	buckets map[uint64]*bucket // by key
	index   *routerIndex
	// departures is nil unless the router examines each change.
	departures *departures
	routerPass
}

// examinesEachChange reports whether x compares the trees around each change, and takes the place of the matcher
// for its queries. Otherwise it compares only the trees around a pass, to update its slices.
func (x *router) examinesEachChange() bool { return x.departures != nil }

// routerPass is what one update of the registry records for a router. It is zero between updates.
type routerPass struct {
	// revision is the last change that may affect the collection.
	revision uint64
	// reached has the buckets with changed entries. replaced is as in tree.Route.Changes.
	reached  []*bucket
	replaced bool
	// recorded is a buffer for examineEntry.
	recorded []*bucket
}

// bucket has the routes with one key.
type bucket struct {
	routes map[uint64]*route // by id
	// changed has the entries that have changed in this pass, and had the key before or after.
	changed []tree.Path
	// revision is the last change that has been reported to the queries.
	revision uint64
}

// all returns the bucket of the key that all routes have.
func (x *router) all() *bucket { return x.buckets[x.axis.Keys[0]] }

// routedChange is a change, with what is needed to examine it.
type routedChange struct {
	*fsm.Change
	routers []*router
	// needed has the writes that concern the routers. before and after are correct for their collections, and nil in examineBatch.
	needed        []tree.Write
	before, after *tree.Tree
}

// routeChanges is like affected for the queries that are not in the matcher, and appends them to touched. It also updates the slices.
func (r *Registry) routeChanges(segments []applied.Segment, old *tree.Tree, touched []*watchedQuery) []*watchedQuery {
	if len(r.mu.routers) == 0 {
		return touched
	}
	var routers []*router
	before := old
	for _, segment := range segments {
		var changes []routedChange
		changes, routers = r.routedChanges(segment, old.Revision(), routers)
		touched = examineSegment(changes, before, segment.After, touched)
		before = segment.After
	}
	for _, x := range routers {
		if !x.examinesEachChange() {
			x.compare(old, r.mu.tree)
		}
		r.advanceRouter(x, old)
	}
	return touched
}

// examineSegment has the routers examine the changes of one segment, which lead from before to after.
func examineSegment(changes []routedChange, before, after *tree.Tree, touched []*watchedQuery) []*watchedQuery {
	if len(changes) > 1 {
		if touched, done := examineBatch(changes, before, after, touched); done {
			return touched
		}
	}
	for _, change := range changes {
		// A rebuilt tree shares no changed entry with a published one, so the last of several changes is redone too.
		if change.before, change.after = before, after; len(changes) > 1 {
			change.after = redo(before, change.needed)
		}
		for _, x := range change.routers {
			touched = x.examine(change, touched)
		}
		before = change.after
	}
	return touched
}

// routeUnknown updates all slices after changes that are not known one by one.
func (r *Registry) routeUnknown(old *tree.Tree) {
	for _, x := range r.mu.routers {
		if x.match == nil {
			continue
		}
		x.compare(old, r.mu.tree)
		if x.examinesEachChange() {
			x.departures.restart(r.mu.tree.Revision())
		}
		r.advanceRouter(x, old)
	}
}

// routedChanges returns those of a segment's changes after a revision that a router must examine. It appends the routers
// that they may affect to routers, without duplicates.
func (r *Registry) routedChanges(segment applied.Segment, after uint64, routers []*router) (routed []routedChange, _ []*router) {
	for change := range segment.Changes() {
		if change.Revision <= after {
			continue
		}
		next := routedChange{Change: change}
		for j, write := range change.Writes {
			needed := false
			r.mu.routed.Concerned(write, func(x *router) {
				if x.revision == 0 {
					routers = append(routers, x)
				}
				if x.examinesEachChange() && x.revision != change.Revision {
					next.routers = append(next.routers, x)
				}
				x.revision, needed = change.Revision, needed || x.examinesEachChange()
			})
			switch {
			case needed && len(next.needed) == j: // usually all writes are needed, and are not copied
				next.needed = change.Writes[: j+1 : j+1]
			case needed:
				next.needed = append(next.needed, write)
			}
		}
		if next.routers != nil {
			routed = append(routed, next)
		}
	}
	return routed, routers
}

// compare records the entries that differ between two trees.
func (x *router) compare(old, new *tree.Tree) {
	x.replaced = x.axis.KeyChanges(old, new, func(entry tree.Path, from, to []uint64, _ bool) { x.record(nil, entry, from, to) })
}

// record adds a changed entry to the buckets of its old and new keys, and appends those to buckets.
func (x *router) record(buckets []*bucket, entry tree.Path, from, to []uint64) []*bucket {
	var kept tree.Path
	add := func(b *bucket) {
		if b == nil {
			return
		}
		if kept == nil {
			kept = slices.Clone(entry)
		}
		if b.changed == nil {
			x.reached = append(x.reached, b)
		}
		b.changed, buckets = append(b.changed, kept), append(buckets, b)
	}
	for _, key := range from {
		add(x.buckets[key])
	}
	for _, key := range to {
		if lacks(from, key) {
			add(x.buckets[key])
		}
	}
	return buckets
}

// examine is like compare for one change, and also reports it to the queries that it concerns. The trees around a whole
// pass would not do, because an entry can enter a route and leave it within the pass.
func (x *router) examine(change routedChange, touched []*watchedQuery) []*watchedQuery {
	removals := newRemovals(change)
	replaced := x.axis.KeyChanges(change.before, change.after, func(entry tree.Path, from, to []uint64, large bool) {
		touched = x.examineEntry(change, changedEntry{path: entry, from: from, to: to, large: large}, removals.of(entry), touched)
	})
	if replaced {
		x.replaced, touched = true, x.all().report(change, removals.above(x.path), touched)
	}
	if replaced || change.Opaque {
		x.departures.restart(change.Revision)
		x.departures.floor = change.Revision
	}
	return touched
}

// examineEntry is examine for one entry that change has written. gone has the automatic deletions that concern the entry.
func (x *router) examineEntry(change routedChange, entry changedEntry, gone []*removal, touched []*watchedQuery) []*watchedQuery {
	if gone != nil {
		touched = x.reportToFormer(change, entry.path, gone, touched)
	}
	for _, key := range entry.from {
		lost := lacks(entry.to, key)
		if !lost && !entry.large {
			continue
		}
		one := newDeparture(change.Revision, entry.path, key)
		if lost && len(entry.to) > 0 {
			one.mover = hashEntry(entry.path)
		}
		x.departures.add(one, x.departureLimit())
	}
	x.recorded = x.record(x.recorded[:0], entry.path, entry.from, entry.to)
	for _, b := range x.recorded {
		touched = b.report(change, gone, touched)
	}
	return touched
}

// reportToFormer gives the automatic deletions of an entry to the routes that it has left. Their consumers may not know that yet.
func (x *router) reportToFormer(change routedChange, entry tree.Path, gone []*removal, touched []*watchedQuery) []*watchedQuery {
	for _, key := range slices.Compact(slices.Sorted(slices.Values(x.departures.moves[hashEntry(entry)]))) {
		if b := x.buckets[key]; b != nil {
			touched = b.report(change, gone, touched)
		}
	}
	return touched
}

// report gives a change and some of its automatic deletions to the queries of b that are not in the matcher.
func (b *bucket) report(change routedChange, removals []*removal, touched []*watchedQuery) []*watchedQuery {
	if b.revision == change.Revision && len(removals) == 0 {
		return touched
	}
	b.revision = change.Revision
	for _, rt := range b.routes {
		for _, q := range rt.queries {
			if q.match != nil {
				continue
			}
			touched, q.removals = q.touch(*change.Change, touched), append(q.removals, removals...)
		}
	}
	return touched
}

// advanceRouter takes the slices and the index of x from old to the registry's tree, and ends its pass.
func (r *Registry) advanceRouter(x *router, old *tree.Tree) {
	pass, now := x.routerPass, r.mu.tree
	x.routerPass = routerPass{}
	store := func(rt *route, slice *tree.Slice) {
		rt.slice.Store(slice)
		if rt.takeShed() != nil || r.chargeRoute(rt, slice) != nil {
			r.detach(rt)
		}
	}
	if pass.replaced {
		for _, rt := range x.all().routes {
			store(rt, rt.current().Emptied(now))
		}
	}
	for _, b := range pass.reached {
		for _, rt := range b.routes {
			store(rt, rt.current().With(now, b.changed))
		}
		b.changed = nil
	}
	r.advanceIndex(x, old, now)
	if x.examinesEachChange() {
		x.departures.charge()
	}
}
