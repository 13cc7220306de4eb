package watch

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync/atomic"

	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/tree"
)

// This file has the lifecycle of routes. DESIGN.md explains them.

// minCrowd is the number of routes of one axis that start on the whole tree. Further routes get a slice. Once
// as many have one, the router compares the trees around each change, which costs about as much as that many watches.
const minCrowd = 8

// Estimated heap sizes, in bytes. routeMemory includes a share of the router, and bucketMemory is for each key of a route with a slice.
const routeMemory, bucketMemory = 1280, 256

// route is the watches whose filters require the same values. The registry's mutex guards it, except for slice.
type route struct {
	*tree.Route
	holding
	router *router
	// id is not 0. Maps have it as their key, because their order would otherwise depend on addresses, and a simulation would not repeat.
	id uint64
	// users counts the subscribers, including those that are being added.
	users int
	// ready is closed once the route has its first slice, or starts without one. hadSlice stays set if it loses the slice.
	// For a route of Options.Entries, hadSlice is final once ready is closed.
	ready    chan struct{}
	hadSlice bool
	// slice reflects the registry's tree. It is nil if the route has none, or has lost it for lack of memory.
	slice   atomic.Pointer[tree.Slice]
	queries map[string]*watchedQuery // by text
}

// current returns the slice of the route, or nil. The receiver may be nil.
func (rt *route) current() *tree.Slice {
	if rt == nil {
		return nil
	}
	return rt.slice.Load()
}

// within returns the tree of slice, or whole if slice is nil.
func within(slice *tree.Slice, whole *tree.Tree) *tree.Tree {
	if slice == nil {
		return whole
	}
	return slice.Tree
}

// Narrow returns a tree on which query has its current result, unless it follows links there, and which has only the
// entries that a watch of query would visit. It returns nil if that watch would visit the whole collection. A watch
// that starts before release is called reuses the work. Narrow fails only if ctx ends while it waits for other watches to start.
func (r *Registry) Narrow(ctx context.Context, query tree.Query) (_ *tree.Tree, release func(), _ error) {
	rt, err := r.useRoute(ctx, query, nil)
	if rt == nil {
		return nil, func() {}, err
	}
	r.Advance()
	return within(rt.current(), nil), func() { r.leaveRoute(rt) }, nil
}

// useRoute counts the caller as a user of the route of query, or of entries if that is not nil. It returns nil if there is none.
func (r *Registry) useRoute(ctx context.Context, query tree.Query, entries *tree.Route) (*route, error) {
	terms := entries
	if terms == nil {
		if terms = tree.Internals.RouteOf(query); terms == nil {
			return nil, nil
		}
	}
	rt, created, crowded := r.registerRoute(terms, query, entries != nil)
	var err error
	if created {
		err = r.narrow(ctx, rt, crowded)
		close(rt.ready)
		r.narrowEarlyRoutes(ctx, rt.router)
	} else {
		err = receive(ctx, rt.ready)
	}
	if err != nil {
		r.leaveRoute(rt)
		return nil, fmt.Errorf("%w: other watches of the same collection were still starting; retry later: %w", errs.ErrBusy, err)
	}
	return rt, nil
}

// registerRoute counts the caller as a user of the route with the given terms. If it has created the route, the caller
// must close its channel ready. crowded reports that the axis has more than minCrowd routes.
func (r *Registry) registerRoute(terms *tree.Route, query tree.Query, typed bool) (rt *route, created, crowded bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x := r.routerFor(terms, query)
	rt, exists := x.routes[terms.Values]
	if !exists {
		r.mu.lastRoute++
		rt = &route{Route: terms, id: r.mu.lastRoute, job: r.account.BeginCache(), router: x, ready: make(chan struct{})}
		x.routes[terms.Values], rt.queries = rt, make(map[string]*watchedQuery)
		if typed {
			rt.addOwners(1) // the results of its subscribers are the slice itself, so they cannot do without
		} else if len(x.routes) <= minCrowd {
			x.early = append(x.early, rt)
		}
		_ = r.chargeRoute(rt, nil) // never refused
	}
	rt.users++
	return rt, !exists, len(x.routes) > minCrowd
}

// narrowEarlyRoutes gives slices to the routes that have started before the crowd, once x examines each change.
func (r *Registry) narrowEarlyRoutes(ctx context.Context, x *router) {
	for early := r.takeEarly(ctx, x); early != nil; early = r.takeEarly(ctx, x) {
		_ = r.narrowInTurn(ctx, early) // without a slice, it is only slower
		r.leaveRoute(early)
	}
}

// takeEarly returns a route that has started before the crowd, once x examines each change. It counts the caller as
// a user of that route. It returns nil if there is none, or if ctx has ended.
func (r *Registry) takeEarly(ctx context.Context, x *router) *route {
	r.mu.Lock()
	defer r.mu.Unlock()
	if !x.examinesEachChange() || len(x.early) == 0 || ctx.Err() != nil {
		return nil
	}
	rt := x.early[0]
	x.early, rt.users = slices.Delete(x.early, 0, 1), rt.users+1
	return rt
}

// receive receives from c. It fails only if it has to wait, and ctx ends first.
func receive(ctx context.Context, c <-chan struct{}) error {
	select {
	case <-c:
		return nil
	default:
	}
	select {
	case <-c:
		return nil
	case <-ctx.Done():
		return context.Cause(ctx)
	}
}

// routerFor returns the router of the axis of terms, which select from the item at the path of query.
func (r *Registry) routerFor(terms *tree.Route, query tree.Query) *router {
	x := r.mu.routers[terms.Axis]
	if x == nil {
		if r.idle() {
			r.setTree(r.states.Tree())
			lifecycle.Wake(r.watchAdded)
		}
		x = &router{axis: terms, path: query.Path(), routes: make(map[string]*route), opening: newTurn()}
		r.mu.routers[terms.Axis] = x
	}
	return x
}

// narrow gives a new route its slice, if it is one of a crowd or if an index finds its entries.
func (r *Registry) narrow(ctx context.Context, rt *route, crowded bool) error {
	if crowded {
		return r.narrowInTurn(ctx, rt)
	}
	t, indexes := r.IndexedAt(rt.router.path)
	if t != nil && rt.Indexed(t, indexes) {
		slice, _ := rt.Slice(t, indexes)
		r.attach(rt, slice, t)
	}
	return nil
}

// attach makes the router maintain slice, which is that of rt in t, if it fits and is the route's first.
func (r *Registry) attach(rt *route, slice *tree.Slice, t *tree.Tree) {
	r.mu.Lock()
	defer r.mu.Unlock()
	x, now := rt.router, r.advanceLocked()
	if rt.hadSlice {
		return // another watch has been faster, or the slice was dropped for lack of memory
	}
	slice = slice.Next(t, now) // the slice was built without the mutex
	if rt.owned > 0 && !r.mayPin(slice) {
		return // a typed watch could never give the slice up
	}
	if err := r.chargeRoute(rt, slice); err != nil {
		return // the route's queries stay on the whole tree
	}
	rt.hadSlice = true
	rt.slice.Store(slice)
	if x.match == nil {
		x.match, x.buckets = r.mu.routed.Add(tree.Subtree(x.path).Result(noItems), x), make(map[uint64]*bucket)
	}
	for _, key := range rt.Keys {
		if x.buckets[key] == nil {
			x.buckets[key] = &bucket{routes: make(map[uint64]*route)}
		}
		x.buckets[key].routes[rt.id] = rt
	}
	if !x.examinesEachChange() && len(x.all().routes) >= minCrowd {
		x.departures = &departures{job: r.account.Begin(), after: now.Revision(), extending: newTurn()}
		for _, other := range x.all().routes {
			for _, q := range other.queries {
				r.rematch(q)
			}
		}
	}
	for _, q := range rt.queries {
		for _, o := range q.orders {
			o.Update(noItems) // sorting the slice is cheaper than comparing it with the whole collection
		}
	}
	r.update(slices.Collect(maps.Values(rt.queries)), nil, now, r.mu.hold)
}

// mayPin reports whether there is room for a slice that can never be dropped. Without it, a typed watch needs almost no memory.
func (r *Registry) mayPin(slice *tree.Slice) bool {
	pinned, capacity := r.account.Pinned()
	return r.account == nil || slice.Memory <= account.SmallJob || pinned+slice.Memory <= capacity/4
}

// detach drops the slice of rt, if it has one. Its queries move to the whole tree in their next update.
func (r *Registry) detach(rt *route) {
	if rt.slice.Swap(nil) == nil {
		return
	}
	_ = r.chargeRoute(rt, nil) // it shrinks
	x := rt.router
	for _, key := range rt.Keys {
		delete(x.buckets[key].routes, rt.id)
		if len(x.buckets[key].routes) == 0 {
			delete(x.buckets, key)
		}
	}
	if len(x.buckets) > 0 {
		return
	}
	r.mu.routed.Remove(x.match)
	if x.examinesEachChange() {
		x.departures.job.End()
	}
	x.match, x.buckets, x.departures = nil, nil, nil
	x.dropIndex()
}

// chargeRoute updates what rt holds with the given slice, which may be nil.
func (r *Registry) chargeRoute(rt *route, slice *tree.Slice) error {
	bytes := int64(routeMemory + len(rt.Axis) + len(rt.Values) + 8*len(rt.Keys))
	if slice != nil {
		bytes += slice.Memory + bucketMemory*int64(len(rt.Keys))
	}
	return r.chargeOverIndexes(&rt.holding, bytes, 0, slice == nil || rt.owned > 0 || bytes <= account.SmallJob)
}

// leaveRoute is like releaseRoute for a caller that does not hold the mutex.
func (r *Registry) leaveRoute(rt *route) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.releaseRoute(rt)
}

// releaseRoute removes one user from rt, which may be nil.
func (r *Registry) releaseRoute(rt *route) {
	if rt == nil {
		return
	}
	rt.users--
	if rt.users > 0 {
		return
	}
	r.detach(rt)
	rt.job.End()
	rt.router.early = slices.DeleteFunc(rt.router.early, func(other *route) bool { return other == rt })
	delete(rt.router.routes, rt.Values)
	if len(rt.router.routes) == 0 {
		delete(r.mu.routers, rt.Axis)
		r.dropIfUnwatched()
	}
}

// rematch puts q into the matcher, unless its router reports all the changes that concern it.
func (r *Registry) rematch(q *watchedQuery) {
	switch routed := q.slice != nil && q.route.router.examinesEachChange(); {
	case routed && q.match != nil:
		r.mu.matcher.Remove(q.match)
		q.match = nil
	case !routed && q.match == nil:
		q.match = r.mu.matcher.Add(q.last.Load(), q)
	}
}

// next returns the result of q for the tree new, given that its last one is for old, and updates q.slice.
// A slice lacks the targets of links, so a result that follows one uses the whole tree.
func (q *watchedQuery) next(old, new *tree.Tree) (next *tree.Result) {
	last, base, slice := q.last.Load(), within(q.slice, old), q.route.current()
	switch {
	case slice == nil:
	case q.slice != nil:
		next = last.Next(base, slice.Tree)
	case !tree.Internals.MayFollowLinks(q.query, slice.Tree):
		next = q.query.Result(slice.Tree)
	}
	if next == nil || next.Follows() {
		slice, next = nil, last.Next(base, new)
	}
	q.slice = slice
	return next
}

// turn is a lock whose waiters can give up. It holds a value while it is free.
type turn chan struct{}

func newTurn() turn {
	t := make(turn, 1)
	t.end()
	return t
}

func (t turn) take(ctx context.Context) error { return receive(ctx, t) }

func (t turn) end() { t <- struct{}{} }
