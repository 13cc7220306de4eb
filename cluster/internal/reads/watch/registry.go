// Package watch keeps the results of watched queries up to date, and replays past changes
// for the watches that need each one.
//
// DESIGN.md explains how changes are routed to the watches that filter one collection.
package watch

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Registry keeps the results of all watched queries current, and wakes their watchers. A
// change costs work only for the queries that it can affect, and watches of the
// same query share one result. Pages of the same sorted list share that list. The registry
// never waits for a watcher, and the apply goroutine never waits for the registry.
//
// Each result and each shared list is a job in the node's account.
type Registry struct {
	states  *applied.Publisher
	account *account.Account
	// watchAdded and shedding wake Run when a watch is added, and when the account sheds a job.
	watchAdded, shedding chan struct{}
	// running is done once Run has ended.
	running context.Context
	stop    context.CancelCauseFunc
	// indexes is a registry of its own for the indexes, so that a search never waits for the watches. Its own field is nil.
	indexes *Registry
	// past has the versions of the indexes for other trees. Both registries have the same.
	past *pastIndexes
	// settled is a revision up to which all subscribers have been notified.
	settled atomic.Uint64

	mu struct {
		sync.Mutex
		// tree is the tree that the results reflect, or nil if nothing is watched.
		// hold keeps the changes after it in memory.
		tree      *tree.Tree
		hold      *applied.Hold
		queries   map[queryKey]*watchedQuery
		orders    map[queryKey]*sharedOrder
		flights   map[flightKey]*flight
		matcher   tree.Matcher[*watchedQuery]
		routers   map[string]*router // by axis
		lastRoute uint64             // the id of the newest route
		// routed has the routers in which a route has a slice.
		routed  tree.Matcher[*router]
		pass    uint64 // counts the updates of tree
		watches int
		indexes []*Subscriber // subscriptions made by AddIndex
	}
}

// watchedQuery is one watched query. The registry's mutex guards it.
type watchedQuery struct {
	holding
	query       tree.Query // reads orders
	orders      []*sharedOrder
	key         queryKey
	match       *tree.Match[*watchedQuery] // nil while a router replaces the matcher
	last        *LastResult
	slice       *tree.Slice // on which last was computed; nil for the whole tree
	subscribers map[*Subscriber]struct{}
	// route is nil if the query has none, and for a subtree whose Options.Entries have no slice.
	route *route
	passState
	// memory is the size of the parsed query, and expelled the sum over the subscribers.
	memory   int64
	expelled int
	// values reports that a subscriber has built values, which later results then maintain.
	values bool
	// err is why the query's watches have ended. The query is then no longer registered.
	err error
}

// passState is what one update of the registry records for a query. It is zero between updates.
type passState struct {
	// touched is the revision of the last change that may affect the query, or 0. changes counts
	// those changes, and reasons accumulates their causes.
	touched uint64
	changes int
	reasons fsm.Reasons
	// expelling reports that one of those changes has deleted items automatically, until prepareExpelled
	// finds that no subscriber needs them. distributed is the last such change that distributeExpelled
	// has passed to the query.
	expelling   bool
	distributed uint64
	transition  transition
	// formerSlice is the query's slice before the pass.
	formerSlice *tree.Slice
	// A router lists the automatic deletions of the changes in removals.
	removals []*removal
	// path is a copy of the query's path, if expelling is set.
	path tree.Path
	// seen has the deletions to keep. lagging replaces it for each value of Subscriber.taken that is an older result.
	seen    []fsm.Expelled
	lagging map[*LastResult][]fsm.Expelled
}

// unseen reports that the pass has one change, which the result cannot see. Of several changes, one may
// have reverted another.
func (p *passState) unseen() bool { return p.transition.next == p.transition.before && p.changes == 1 }

// queryKey identifies equal queries. The path is a separate field because the JSON text can be the
// same for two different paths that are not valid UTF-8.
type queryKey struct {
	path, text string
	route      uint64 // the id of watchedQuery.route, or 0
	deferred   bool   // of an order: the result of tree.Order.Defer
}

func keyOf(query tree.Query, rt *route) queryKey {
	key := queryKey{path: query.Path().String(), text: tree.Internals.QueryKey(query)}
	if rt != nil {
		key.route = rt.id
	}
	return key
}

// LastResult is a result that watchers have seen. An identical newer result replaces it
// in place, so that an idle watcher does not keep an old tree alive.
type LastResult struct{ atomic.Pointer[tree.Result] }

// NewLastResult returns a LastResult that holds result.
func NewLastResult(result *tree.Result) *LastResult {
	last := new(LastResult)
	last.Store(result)
	return last
}

// NewRegistry returns a registry that follows the states of p once Run is called, and charges its
// memory to a, which may be nil.
func NewRegistry(p *applied.Publisher, a *account.Account) *Registry {
	r := newRegistry(p, a, make(chan struct{}, 1))
	r.indexes = newRegistry(p, a, r.watchAdded)
	r.past = newPastIndexes(a)
	r.indexes.past = r.past
	r.running, r.stop = context.WithCancelCause(context.Background())
	return r
}

func newRegistry(p *applied.Publisher, a *account.Account, watchAdded chan struct{}) *Registry {
	r := &Registry{states: p, account: a, watchAdded: watchAdded, shedding: make(chan struct{}, 1)}
	r.mu.routers = make(map[string]*router)
	r.mu.queries, r.mu.orders, r.mu.flights = make(map[queryKey]*watchedQuery), make(map[queryKey]*sharedOrder), make(map[flightKey]*flight)
	return r
}

// Run keeps the results up to date until ctx is done, and then wakes all subscribers.
func (r *Registry) Run(ctx context.Context) {
	defer r.wakeAll()
	defer r.past.dropAll()
	for ctx.Err() == nil {
		_, changed, _ := r.states.Observe()
		if !r.Advance() {
			changed = r.watchAdded
		}
		select {
		case <-changed:
		case <-r.shedding:
			r.endShed()
		case <-r.past.due.C:
			r.past.review(r.indexes.currentIndex)
		case <-ctx.Done():
		}
	}
	r.stop(context.Cause(ctx))
}

func (r *Registry) wakeAll() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, q := range r.mu.queries {
		for s := range q.subscribers {
			s.WakeUp()
		}
	}
}

// setTree records the tree that the results reflect, which may be nil.
func (r *Registry) setTree(t *tree.Tree) {
	defer r.mu.hold.End()
	if r.mu.tree, r.mu.hold = t, nil; t != nil {
		r.mu.hold = r.states.Hold(t.Revision())
	}
}

// Advance updates all results to the current state. It returns false if nothing is watched.
func (r *Registry) Advance() bool {
	indexed := r.indexes != nil && r.indexes.Advance()
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle() {
		return indexed
	}
	r.advanceLocked()
	return true
}

// idle reports whether nothing depends on the registry's tree.
func (r *Registry) idle() bool { return len(r.mu.queries) == 0 && len(r.mu.routers) == 0 }

// advanceLocked updates all results to the current tree, and returns that tree.
func (r *Registry) advanceLocked() *tree.Tree {
	old := r.mu.tree
	if r.states.Tree() == old {
		return old // skip the publisher's lock, on which all woken subscribers would contend
	}
	state, segments, known, hold := r.states.Follow(old.Revision())
	since := r.mu.hold
	defer since.End()
	r.mu.tree, r.mu.hold = state.Tree, hold
	var touched []*watchedQuery
	if known {
		touched = r.routeChanges(segments, old, r.affected(segments, old.Revision()))
	} else {
		r.routeUnknown(old)
		touched = slices.Collect(maps.Values(r.mu.queries))
	}
	r.update(touched, segments, old, since)
	r.settled.Store(state.Tree.Revision())
	return state.Tree
}

// update is one pass. It takes the touched queries from old to the registry's tree, and notifies their subscribers.
// since holds the changes in between, and segments has them if they are known.
func (r *Registry) update(touched []*watchedQuery, segments []applied.Segment, old *tree.Tree, since *applied.Hold) {
	r.mu.pass++
	now, expelling := r.mu.tree, false
	for _, q := range touched {
		if err := r.advance(q, old, now); err != nil {
			r.fail(q, err)
		}
		expelling = expelling || q.expelling && q.match != nil
	}
	if expelling {
		r.distributeExpelled(segments, old)
	}
	for _, q := range touched {
		if q.err != nil {
			continue
		}
		if err := r.publish(q, since, old, now); err != nil {
			r.fail(q, err)
		}
	}
}

// affected returns the queries that the changes after the given revision may affect, and records
// the causes in each.
func (r *Registry) affected(segments []applied.Segment, after uint64) []*watchedQuery {
	var touched []*watchedQuery
	for _, segment := range segments {
		for change := range segment.Changes() {
			if change.Revision > after {
				touched = r.affectedBy(*change, touched)
			}
		}
	}
	return touched
}

// affectedBy appends the queries that change may affect to touched, without duplicates.
func (r *Registry) affectedBy(change fsm.Change, touched []*watchedQuery) []*watchedQuery {
	for _, write := range change.Writes {
		r.mu.matcher.Concerned(write, func(q *watchedQuery) { touched = q.touch(change, touched) })
	}
	return touched
}

// touch records that change may affect q, and appends q to touched unless it is there.
func (q *watchedQuery) touch(change fsm.Change, touched []*watchedQuery) []*watchedQuery {
	if q.touched == change.Revision {
		return touched
	}
	if q.touched == 0 {
		touched = append(touched, q)
	}
	q.touched, q.changes = change.Revision, q.changes+1
	q.reasons |= change.Reasons
	q.expelling = q.expelling || len(change.Effects().Expelled) > 0
	return touched
}

// advance updates the result of q from tree old to tree new. It fails if the result no longer fits.
func (r *Registry) advance(q *watchedQuery, old, new *tree.Tree) error {
	from, to := within(q.slice, old), within(q.route.current(), new)
	for _, o := range q.orders {
		if r.advanceOrder(o, from, to); o.err != nil && q.owned == 0 {
			return o.err
		}
	}
	if q.slice == nil {
		to = new
	}
	// A pass over large changes can take seconds, and must not grow what the account has shed meanwhile.
	if err := cmp.Or(q.takeShed(), checkGrowth(&q.holding, q.query, from, to)); err != nil {
		return err
	}
	q.formerSlice = q.slice
	before, next := q.last.Load(), q.next(old, new)
	observed := r.indexes != nil // the registry of the indexes reports no changes, so it need not find them
	changed := observed && !next.Equal(before)
	if changed || observed && next != before && len(tree.Internals.DeltasByChild(next, before)) > 0 {
		q.last = NewLastResult(next)
	} else {
		q.last.Store(next)
	}
	q.transition = transition{before, next, changed}
	if q.expelling {
		q.prepareExpelled()
	}
	if q.expelling {
		q.addRemovals()
	}
	return r.chargeQuery(q, q.owned > 0)
}

// publish notifies the subscribers of q of its changes after the revision of since, and ends its pass. It fails if
// their automatic deletions do not fit.
func (r *Registry) publish(q *watchedQuery, since *applied.Hold, old, new *tree.Tree) error {
	before, next, changed := q.transition.before, q.transition.next, q.transition.changed
	if q.match != nil {
		r.mu.matcher.Follow(q.match, before, next)
	}
	r.rematch(q)
	relinked := next.Follows() && !slices.EqualFunc(tree.Internals.ResultReads(next), tree.Internals.ResultReads(before), tree.Path.Equal)
	unseen, expelled := q.unseen(), q.expelled // an unseen change need not be replayed
	for s := range q.subscribers {
		causes := Causes{q.reasons, q.expelledFor(s)}
		s.notify(causes, changed, relinked || s.options.Every && (!unseen || len(causes.Expelled) > 0), since)
	}
	q.passState = passState{}
	if q.expelled == expelled {
		return nil
	}
	return r.chargeQuery(q, q.owned > 0)
}

// advanceOrder updates o once in each pass, and sets its error if it no longer fits.
func (r *Registry) advanceOrder(o *sharedOrder, old, new *tree.Tree) {
	if o.pass == r.mu.pass || o.err != nil && o.owned == 0 {
		return
	}
	o.pass = r.mu.pass
	err := cmp.Or(o.takeShed(), checkGrowth(&o.holding, o.Query(), old, new))
	if err == nil {
		o.Update(new)
		err = r.chargeOrder(o, o.owned > 0)
	}
	if o.err = err; err != nil {
		r.dropOrder(o) // its queries end in this pass
	}
}

// bulkGrowth is the number of new items from which an update is bounded before it is made.
const bulkGrowth = 1024

// checkGrowth fails if an update is too large to attempt. Most results grow by a fraction of the
// new items and are charged afterwards, but one with a pattern can grow by a large multiple.
func checkGrowth(h *holding, query tree.Query, old, new *tree.Tree) error {
	if h.owned > 0 || new.Len()-old.Len() < bulkGrowth {
		return nil
	}
	return h.job.CheckBound(tree.Internals.ResultMemory(query, new))
}

// Counts returns the number of watches and of distinct queries. An index counts as a watch.
func (r *Registry) Counts() (watches, queries int) {
	if r.indexes != nil {
		watches, queries = r.indexes.Counts()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return watches + r.mu.watches, queries + len(r.mu.queries)
}

// Retained returns the number of queries in the matcher and of routers, and whether the registry holds a tree.
// Tests use it to find leaks.
func (r *Registry) Retained() (matched int, holdsTree bool) {
	if r.indexes != nil {
		matched, holdsTree = r.indexes.Retained()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.matcher.Concerned(tree.Write{}, func(*watchedQuery) { matched++ }) // a root write matches all
	return matched + len(r.mu.routers), holdsTree || r.mu.tree != nil
}
