package watch

import (
	"context"
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/tree"
)

// Role says what a subscription is for, and so what happens to it when memory is short.
type Role uint8

const (
	// Watch is refused if it does not fit, and ends when it no longer does. Its consumer can resume.
	Watch Role = iota
	// View is never refused, never waits and never ends. An index has this role too, because what has
	// grown while a service ran must not prevent its next start.
	View
)

// Options describe a subscription.
type Options struct {
	Role Role
	// Every requests a wakeup for each change that may affect the query, not only for new results.
	Every bool
	// Values reports that the consumer builds the values of the results, which then keep them.
	Values bool
	// Entries is for the query of a subtree whose consumer needs only the entries on this route. The results may
	// then lack the others; see [Subscriber.Narrowed].
	Entries *tree.Route
	// Wake, if not nil, becomes Subscriber.Wake, so that one consumer can wait for several subscribers. Its capacity must be 1.
	Wake chan struct{}
	// index marks the subscriber of an index, whose updates nobody takes.
	index bool
}

// sharedOrder is a sorted list that the pages of several queries read. The registry's mutex guards it.
type sharedOrder struct {
	*tree.Order
	holding
	key queryKey
	// users counts the queries that read it, including those that are being evaluated.
	users int
	// pass is the registry's pass that last updated it. err is set once it no longer fits.
	pass uint64
	err  error
}

// flight is a first evaluation in progress, for which other subscribers wait.
type flight struct {
	done chan struct{}
	// err is why the result was refused. It is set before done is closed.
	err error
}

// flightKey identifies the evaluations that would have the same outcome.
type flightKey struct {
	queryKey
	order, values bool
}

// Subscribe subscribes to query. The first result includes everything that this node had applied before
// the call. It waits for the memory to evaluate a query that is not watched yet, and fails with
// ErrBusy if the result does not fit. The job of ctx should hold no memory: Subscribe may wait for
// another job.
func (r *Registry) Subscribe(ctx context.Context, query tree.Query, options Options) (*Subscriber, error) {
	rt, err := r.useRoute(ctx, query, options.Entries)
	if err != nil {
		return nil, err
	}
	s := &Subscriber{options: options, route: rt, Wake: options.Wake}
	if s.Wake == nil {
		s.Wake = make(chan struct{}, 1)
	}
	if options.Entries != nil && !rt.hadSlice {
		rt = nil // the subscriber shares the query of the whole subtree
	}
	key := keyOf(query, rt)
	join := func() (bool, error) {
		if !r.idle() {
			r.advanceLocked()
		}
		q := r.mu.queries[key]
		if q == nil {
			return false, nil
		}
		return true, r.add(s, q)
	}
	evaluate := func() error { return r.evaluate(ctx, s, query, key, rt) }
	if err := r.joinOrEvaluate(ctx, flightKey{queryKey: key, values: options.Values}, options.Role, join, evaluate); err != nil {
		r.leaveRoute(s.route)
		return nil, err
	}
	return s, nil
}

// joinOrEvaluate calls join with the mutex held. If that finds nothing to join, it calls evaluate
// without the mutex, unless another goroutine is doing so for the same key. Then it waits and starts over.
func (r *Registry) joinOrEvaluate(ctx context.Context, key flightKey, role Role, join func() (bool, error), evaluate func() error) error {
	for {
		r.mu.Lock()
		joined, err := join()
		f, inFlight := r.mu.flights[key]
		if !joined && !inFlight {
			f = &flight{done: make(chan struct{})}
			r.mu.flights[key] = f
		}
		r.mu.Unlock()
		switch {
		case joined:
			return err
		case !inFlight:
			defer r.endFlight(key, f)
			if err = evaluate(); ctx.Err() == nil {
				f.err = err
			}
			return err
		case role == View: // the flight may be waiting for memory
			return evaluate()
		}
		select {
		case <-f.done:
		case <-ctx.Done():
			return fmt.Errorf("%w: another watch was still evaluating the same query; retry later: %w", errs.ErrBusy, context.Cause(ctx))
		}
		if f.err != nil {
			return f.err
		}
	}
}

func (r *Registry) endFlight(key flightKey, f *flight) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.mu.flights, key)
	close(f.done)
}

// evaluate evaluates query without holding the registry's lock, and adds s to it.
func (r *Registry) evaluate(ctx context.Context, s *Subscriber, query tree.Query, key queryKey, rt *route) (err error) {
	if !s.options.index {
		query = tree.Internals.WithIndexes(query, r.IndexesFor)
	}
	var orders []*sharedOrder
	query = tree.Internals.ShareOrder(query, func(fresh *tree.Order) *tree.Order {
		if err != nil {
			return fresh
		}
		var o *sharedOrder
		if o, err = r.useOrder(ctx, fresh, rt, s.options.Role); err != nil {
			return fresh
		}
		orders = append(orders, o)
		return o.Order
	})
	if len(orders) > 0 {
		defer func() {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.releaseOrders(orders)
		}()
	}
	if err != nil {
		return err
	}
	q := &watchedQuery{query: query, key: key, route: rt, orders: orders}
	before, release, err := r.firstResult(ctx, q, rt, s.options.Role)
	if err == nil && q.slice != nil && q.last.Load().Follows() {
		release()
		before, release, err = r.firstResult(ctx, q, nil, s.options.Role)
	}
	defer release()
	if err != nil {
		return err
	}
	return r.register(s, q, before)
}

// firstResult evaluates q on the slice of rt, or on the whole tree if there is none. Its results are those of reserve.
func (r *Registry) firstResult(ctx context.Context, q *watchedQuery, rt *route, role Role) (_ *tree.Tree, release func(), _ error) {
	t, release, err := r.reserve(ctx, q.query, role, func() *tree.Tree {
		q.slice = rt.current()
		return within(q.slice, r.states.Tree())
	})
	if err == nil {
		q.last = NewLastResult(q.query.Result(t))
	}
	return t, release, err
}

// register adds s to q, whose result is that for the tree before, or to an equal query that has been
// registered meanwhile.
func (r *Registry) register(s *Subscriber, q *watchedQuery, before *tree.Tree) error {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.idle() {
		r.setTree(before)
	}
	now := r.advanceLocked()
	if registered := r.mu.queries[q.key]; registered != nil {
		return r.add(s, registered)
	}
	for _, o := range q.orders {
		if o.err != nil && s.options.Role != View {
			r.dropIfUnwatched()
			return o.err
		}
	}
	for _, o := range q.orders {
		o.users++
		o.Update(within(q.route.current(), now))
	}
	q.last.Store(q.next(before, now))
	q.job, q.memory, q.subscribers = r.account.Begin(), queryMemory(q.key, len(q.query.Path())), make(map[*Subscriber]struct{})
	if r.rematch(q); q.route != nil {
		q.route.queries[q.key.text] = q
	}
	r.mu.queries[q.key] = q
	r.setTree(now)
	return r.add(s, q)
}

// add adds a subscriber to a registered query, if the memory for it is available.
func (r *Registry) add(s *Subscriber, q *watchedQuery) error {
	s.query, q.subscribers[s] = q, struct{}{}
	r.mu.watches++
	q.addOwner(s, 1)
	hadValues, required := q.values, s.options.Role == View
	q.values = q.values || s.options.Values
	if err := r.chargeQuery(q, required); err != nil {
		q.values = hadValues
		r.remove(s)
		return err
	}
	if s.options.Role != Watch {
		for _, o := range q.orders {
			_ = r.chargeOrder(o, true) // withdraws it from shedding
		}
	}
	lifecycle.Wake(r.watchAdded)
	return nil
}

// addOwner counts a view or an index that starts or stops depending on q.
func (q *watchedQuery) addOwner(s *Subscriber, n int) {
	if s.options.Role != Watch {
		q.addOwners(n)
		for _, o := range q.orders {
			o.addOwners(n)
		}
	}
}

// useOrder returns the shared order that is equal to fresh, and counts the caller as its user. If
// there is none, fresh becomes that order. It reads the slice of rt, which may be nil.
func (r *Registry) useOrder(ctx context.Context, fresh *tree.Order, rt *route, role Role) (o *sharedOrder, err error) {
	key, sorted := keyOf(fresh.Query(), rt), fresh.Query()
	key.deferred = fresh.Defer(within(rt.current(), r.states.Tree()))
	if key.deferred {
		sorted = tree.Subtree(sorted.Path()) // needs no memory
	}
	join := func() (bool, error) {
		if o = r.mu.orders[key]; o != nil {
			o.users++
		}
		return o != nil, nil
	}
	err = r.joinOrEvaluate(ctx, flightKey{queryKey: key, order: true}, role, join, func() error {
		current, release, err := r.reserve(ctx, sorted, role, func() *tree.Tree { return within(rt.current(), r.states.Tree()) })
		defer release()
		if err != nil {
			return err
		}
		fresh.Update(current)
		r.mu.Lock()
		defer r.mu.Unlock()
		if joined, _ := join(); joined {
			return nil
		}
		o = &sharedOrder{Order: fresh, job: r.account.Begin(), key: key, users: 1}
		if err := r.chargeOrder(o, role == View); err != nil {
			o.job.End()
			return err
		}
		r.mu.orders[key] = o
		return nil
	})
	return o, err
}

// releaseOrders removes one user from each order.
func (r *Registry) releaseOrders(orders []*sharedOrder) {
	for _, o := range orders {
		if o.users--; o.users == 0 {
			o.job.End()
			r.dropOrder(o)
		}
	}
}

// noItems empties an order.
var noItems = tree.New()

// dropOrder unregisters o and frees its list, which the queries of slow consumers would keep alive.
func (r *Registry) dropOrder(o *sharedOrder) {
	if o.Update(noItems); r.mu.orders[o.key] == o {
		delete(r.mu.orders, o.key)
	}
}

// Unsubscribe removes a subscriber.
func (r *Registry) Unsubscribe(s *Subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.remove(s)
	r.releaseRoute(s.route)
}

func (r *Registry) remove(s *Subscriber) {
	q := s.query
	delete(q.subscribers, s)
	r.mu.watches--
	s.dropPending()
	s.Replayed()
	if q.err != nil {
		return
	}
	q.addOwner(s, -1)
	if q.expelled -= s.expelled; len(q.subscribers) == 0 {
		r.unregister(q)
	} else {
		_ = r.chargeQuery(q, q.owned > 0) // it shrinks
	}
}

// fail ends the watches of q, and frees its memory without waiting for their consumers.
func (r *Registry) fail(q *watchedQuery, err error) {
	r.unregister(q)
	q.err, q.last, q.slice, q.passState = err, nil, nil, passState{}
	for s := range q.subscribers {
		s.dropPending()
		s.taken = nil
		s.WakeUp()
	}
}

func (r *Registry) unregister(q *watchedQuery) {
	q.job.End()
	r.releaseOrders(q.orders)
	if q.match != nil {
		r.mu.matcher.Remove(q.match)
	}
	if q.route != nil {
		delete(q.route.queries, q.key.text)
	}
	delete(r.mu.queries, q.key)
	r.dropIfUnwatched()
}

func (r *Registry) dropIfUnwatched() {
	if r.idle() {
		r.setTree(nil)                                  // release the old tree
		r.mu.queries = make(map[queryKey]*watchedQuery) // release the map's capacity
	}
}
