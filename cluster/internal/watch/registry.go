// Package watch keeps the results of watched queries up to date, and replays past changes
// for the watches that need each one.
package watch

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Registry keeps the results of all watched queries current, and wakes their watchers. A
// change costs work only for the queries that it can affect, and watches of the
// same query share one result. The registry never waits for a watcher, and the apply
// goroutine never waits for the registry.
type Registry struct {
	states *applied.Publisher
	// watchAdded wakes Run when a watch is added.
	watchAdded chan struct{}

	mu struct {
		sync.Mutex
		// tree is the tree that the results reflect, or nil if nothing is watched.
		tree    *tree.Tree
		queries map[queryKey]*watchedQuery
		matcher tree.Matcher[*watchedQuery]
		watches int
		indexes []*Subscriber // subscriptions made by AddIndex
	}
}

// watchedQuery is one watched query. The registry's mutex guards it.
type watchedQuery struct {
	query       tree.Query
	key         queryKey
	match       *tree.Match[*watchedQuery]
	last        *LastResult
	subscribers map[*Subscriber]struct{}
	// touched is the revision of the last change in the current pass that may affect the query, or
	// 0. causes accumulates the causes of those changes.
	touched uint64
	causes  Causes
}

// queryKey identifies equal queries. The path is a separate field because the JSON text can be the
// same for two different paths that are not valid UTF-8.
type queryKey struct{ path, text string }

// LastResult is a result that watchers have seen. An identical newer result replaces it
// in place, so that an idle watcher does not keep an old tree alive.
type LastResult struct{ atomic.Pointer[tree.Result] }

// NewLastResult returns a LastResult that holds result.
func NewLastResult(result *tree.Result) *LastResult {
	last := new(LastResult)
	last.Store(result)
	return last
}

// Subscriber is one watch of a query. The registry's mutex guards its pending update.
type Subscriber struct {
	query *watchedQuery
	// every requests a wakeup for each change that may affect the query, not only for new results.
	every bool
	// Wake receives a value when an update is pending or the watch ends.
	Wake    chan struct{}
	pending pendingUpdate
}

// pendingUpdate is a subscriber's pending update.
type pendingUpdate struct {
	// woken reports that the subscriber was woken for this update.
	woken bool
	// UnchangedUntil is a revision up to which there was nothing to report.
	UnchangedUntil uint64
	Causes         Causes
}

// Causes records why a result changed, and which items were deleted automatically meanwhile.
type Causes struct {
	Reasons  fsm.Reasons
	Expelled []fsm.Expelled
}

// maxExpelled limits the automatic deletions retained for one subscriber.
const maxExpelled = 4096

// Add merges in later causes. Beyond maxExpelled, it drops the oldest deletions.
func (c *Causes) Add(more Causes) {
	c.Reasons |= more.Reasons
	c.Expelled = append(c.Expelled, more.Expelled...)
	if surplus := len(c.Expelled) - maxExpelled; surplus > 0 {
		c.Expelled = slices.Delete(c.Expelled, 0, surplus)
	}
}

// NewRegistry returns a registry that follows the states of p once Run is called.
func NewRegistry(p *applied.Publisher) *Registry {
	r := &Registry{states: p, watchAdded: make(chan struct{}, 1)}
	r.mu.queries = make(map[queryKey]*watchedQuery)
	return r
}

// Run keeps the results up to date until ctx is done, and then wakes all subscribers.
func (r *Registry) Run(ctx context.Context) {
	defer r.wakeAll()
	for ctx.Err() == nil {
		_, changed, _ := r.states.Observe()
		if !r.Advance() {
			changed = r.watchAdded
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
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

// Advance updates all results to the current state. It returns false if nothing is watched.
func (r *Registry) Advance() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.queries) == 0 {
		return false
	}
	r.advanceLocked()
	return true
}

func (r *Registry) advanceLocked() {
	old := r.mu.tree
	if r.states.Tree() == old {
		return // skip the publisher's lock, on which all woken subscribers would contend
	}
	state, segments, known := r.states.Since(old.Revision())
	r.mu.tree = state.Tree
	var touched []*watchedQuery
	if known {
		touched = r.affected(segments, old.Revision())
	} else {
		for _, q := range r.mu.queries {
			touched = append(touched, q)
		}
	}
	for _, q := range touched {
		before := q.last.Load()
		q.advance(old, state.Tree)
		r.mu.matcher.Follow(q.match, before, q.last.Load())
	}
}

// affected returns the queries that the changes after the given revision may affect, and records
// the causes in each.
func (r *Registry) affected(segments []applied.Segment, after uint64) []*watchedQuery {
	var touched []*watchedQuery
	for _, segment := range segments {
		for _, change := range segment.Changes {
			if change.Revision > after {
				touched = r.affectedBy(change, touched)
			}
		}
	}
	return touched
}

// affectedBy appends the queries that change may affect to touched, without duplicates.
func (r *Registry) affectedBy(change fsm.Change, touched []*watchedQuery) []*watchedQuery {
	for _, write := range change.Writes {
		r.mu.matcher.Concerned(write, func(q *watchedQuery) {
			if q.touched == change.Revision {
				return
			}
			if q.touched == 0 {
				touched = append(touched, q)
			}
			q.touched = change.Revision
			q.causes.Add(Causes{change.Reasons, ExpelledAt(q.query.Path(), change.Expelled)})
		})
	}
	return touched
}

// ExpelledAt returns the deleted items that were at path, or were its descendants or ancestors.
func ExpelledAt(path tree.Path, expelled []fsm.Expelled) []fsm.Expelled {
	var at []fsm.Expelled
	for _, gone := range expelled {
		if gone.Path.HasPrefix(path) || path.HasPrefix(gone.Path) {
			at = append(at, gone)
		}
	}
	return at
}

// advance updates the query's result from tree old to tree new, and notifies its subscribers.
func (q *watchedQuery) advance(old, new *tree.Tree) {
	before := q.last.Load()
	next := before.Next(old, new)
	changed := !next.Equal(before)
	if changed || len(next.Deltas(before)) > 0 {
		q.last = NewLastResult(next)
	} else {
		q.last.Store(next)
	}
	relinked := next.Follows() && !slices.EqualFunc(next.Reads(), before.Reads(), tree.Path.Equal)
	for s := range q.subscribers {
		s.notify(q, changed, relinked, old.Revision())
	}
	q.touched, q.causes = 0, Causes{}
}

// notify adds the query's changes after revision since to the pending update, and wakes the
// subscriber if needed. relinked reports that links now resolve to other paths, for GuardLinks.
func (s *Subscriber) notify(q *watchedQuery, changed, relinked bool, since uint64) {
	causes := q.causes
	if !changed {
		causes.Reasons = 0 // these changes did not affect the result
	}
	s.pending.Causes.Add(causes)
	if !changed && !relinked && !s.every {
		return
	}
	if !s.pending.woken {
		s.pending.woken, s.pending.UnchangedUntil = true, since
	}
	s.WakeUp()
}

// WakeUp wakes the subscriber. It does not block.
func (s *Subscriber) WakeUp() {
	select {
	case s.Wake <- struct{}{}:
	default:
	}
}

// Subscribe subscribes to query. The first result includes everything that this node had applied before
// the call.
func (r *Registry) Subscribe(query tree.Query, every bool) *Subscriber {
	key := queryKey{query.Path().String(), query.String()}
	s := &Subscriber{every: every, Wake: make(chan struct{}, 1)}
	for {
		before, result := r.prepare(query, key)
		if r.register(s, query, key, before, result) {
			return s
		}
	}
}

// prepare evaluates query without holding the registry's lock. It returns nil if the query is already
// watched.
func (r *Registry) prepare(query tree.Query, key queryKey) (*tree.Tree, *tree.Result) {
	r.mu.Lock()
	_, watched := r.mu.queries[key]
	r.mu.Unlock()
	if watched {
		return nil, nil
	}
	current := r.states.Tree()
	return current, query.Result(current)
}

// register adds a subscriber to its query. It returns false if the query must be evaluated first.
func (r *Registry) register(s *Subscriber, query tree.Query, key queryKey, before *tree.Tree, result *tree.Result) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	q := r.mu.queries[key]
	switch {
	case q == nil && result == nil:
		return false // the query was removed after prepare
	case len(r.mu.queries) == 0:
		r.mu.tree = before
	}
	r.advanceLocked()
	if q == nil {
		q = &watchedQuery{query: query, key: key, last: NewLastResult(result.Next(before, r.mu.tree)), subscribers: make(map[*Subscriber]struct{})}
		q.match = r.mu.matcher.Add(q.last.Load(), q)
		r.mu.queries[key] = q
	}
	s.query = q
	q.subscribers[s] = struct{}{}
	r.mu.watches++
	select {
	case r.watchAdded <- struct{}{}:
	default:
	}
	return true
}

// Unsubscribe removes a subscriber.
func (r *Registry) Unsubscribe(s *Subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(s.query.subscribers, s)
	r.mu.watches--
	if len(s.query.subscribers) > 0 {
		return
	}
	r.mu.matcher.Remove(s.query.match)
	if delete(r.mu.queries, s.query.key); len(r.mu.queries) == 0 {
		r.mu.tree = nil                                 // release the old tree
		r.mu.queries = make(map[queryKey]*watchedQuery) // release the map's capacity
	}
}

// Take returns the subscriber's current result and the tree that it reflects, and removes and
// returns the pending update.
func (r *Registry) Take(s *Subscriber) (*LastResult, *tree.Tree, pendingUpdate) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.advanceLocked() // include the writes that have already returned to the caller
	taken := s.pending
	s.pending = pendingUpdate{}
	if !taken.woken {
		taken.UnchangedUntil = r.mu.tree.Revision()
	}
	result := s.query.last
	if s.every {
		result = NewLastResult(result.Load()) // a private copy, which is not replaced in place
	}
	return result, r.mu.tree, taken
}

// Counts returns the number of watches and of distinct queries.
func (r *Registry) Counts() (watches, queries int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.mu.watches, len(r.mu.queries)
}

// AddIndex maintains the result of an index query until remove is called.
func (r *Registry) AddIndex(query tree.Query) (remove func()) {
	s := r.Subscribe(query, false)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.indexes = append(r.mu.indexes, s)
	return sync.OnceFunc(func() { r.removeIndex(s) })
}

func (r *Registry) removeIndex(s *Subscriber) {
	r.mu.Lock()
	r.mu.indexes = slices.DeleteFunc(r.mu.indexes, func(other *Subscriber) bool { return other == s })
	r.mu.Unlock()
	r.Unsubscribe(s)
}

// Indexed returns the current tree and its indexes, or nil if there are no indexes.
func (r *Registry) Indexed() (*tree.Tree, []tree.Index) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.mu.indexes) == 0 {
		return nil, nil
	}
	r.advanceLocked()
	indexes := make([]tree.Index, len(r.mu.indexes))
	for i, s := range r.mu.indexes {
		indexes[i] = tree.IndexOf(s.query.last.Load(), r.mu.tree)
	}
	return r.mu.tree, indexes
}

// Retained returns the number of queries in the matcher, and whether the registry holds a tree.
// Tests use it to find leaks.
func (r *Registry) Retained() (matched int, holdsTree bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.matcher.Concerned(tree.Write{}, func(*watchedQuery) { matched++ }) // a root write matches all
	return matched, r.mu.tree != nil
}
