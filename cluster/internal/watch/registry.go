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
// same query share one result. The hub never waits for a watcher, and the apply
// goroutine never waits for the hub.
type Registry struct {
	states *applied.Publisher
	// watchAdded wakes run when a watch is added.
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

// watchedQuery is one watched query. The hub's mutex guards it.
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

func NewLastResult(result *tree.Result) *LastResult {
	s := new(LastResult)
	s.Store(result)
	return s
}

// Subscriber is one subscriber of a topic. The hub's mutex guards its news.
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

func NewRegistry(p *applied.Publisher) *Registry {
	h := &Registry{states: p, watchAdded: make(chan struct{}, 1)}
	h.mu.queries = make(map[queryKey]*watchedQuery)
	return h
}

// Run keeps the results up to date until ctx is done, and then wakes all subscribers.
func (h *Registry) Run(ctx context.Context) {
	defer h.wakeAll()
	for ctx.Err() == nil {
		_, changed, _ := h.states.Observe()
		if !h.Advance() {
			changed = h.watchAdded
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (h *Registry) wakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.mu.queries {
		for r := range t.subscribers {
			r.WakeUp()
		}
	}
}

// Advance updates all results to the current state. It returns false if nothing is watched.
func (h *Registry) Advance() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.queries) == 0 {
		return false
	}
	h.advanceLocked()
	return true
}

func (h *Registry) advanceLocked() {
	old := h.mu.tree
	if h.states.Tree() == old {
		return // skip progress's lock, on which all woken subscribers would contend
	}
	state, segments, known := h.states.Since(old.Revision())
	h.mu.tree = state.Tree
	var touched []*watchedQuery
	if known {
		touched = h.affected(segments, old.Revision())
	} else {
		for _, t := range h.mu.queries {
			touched = append(touched, t)
		}
	}
	for _, t := range touched {
		before := t.last.Load()
		t.advance(old, state.Tree)
		h.mu.matcher.Follow(t.match, before, t.last.Load())
	}
}

// affected returns the topics that the changes after the given revision may affect, and records
// the causes in each.
func (h *Registry) affected(segments []applied.Segment, after uint64) []*watchedQuery {
	var touched []*watchedQuery
	for _, s := range segments {
		for _, change := range s.Changes {
			if change.Revision > after {
				touched = h.affectedBy(change, touched)
			}
		}
	}
	return touched
}

// affectedBy appends the topics that change may affect to touched, without duplicates.
func (h *Registry) affectedBy(change fsm.Change, touched []*watchedQuery) []*watchedQuery {
	for _, write := range change.Writes {
		h.mu.matcher.Concerned(write, func(t *watchedQuery) {
			if t.touched == change.Revision {
				return
			}
			if t.touched == 0 {
				touched = append(touched, t)
			}
			t.touched = change.Revision
			t.causes.Add(Causes{change.Reasons, ExpelledAt(t.query.Path(), change.Expelled)})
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

// advance updates the topic's result from tree old to tree new, and notifies its subscribers.
func (t *watchedQuery) advance(old, new *tree.Tree) {
	before := t.last.Load()
	next := before.Next(old, new)
	changed := !next.Equal(before)
	if changed || len(next.Deltas(before)) > 0 {
		t.last = NewLastResult(next)
	} else {
		t.last.Store(next)
	}
	elsewhere := next.Follows() && !slices.EqualFunc(next.Reads(), before.Reads(), tree.Path.Equal)
	for r := range t.subscribers {
		r.notify(t, changed, elsewhere, old.Revision())
	}
	t.touched, t.causes = 0, Causes{}
}

// notify adds the topic's changes after revision quiet to the pending update, and wakes the
// subscriber if needed. elsewhere reports that links now resolve to other paths, for GuardLinks.
func (r *Subscriber) notify(t *watchedQuery, changed, elsewhere bool, quiet uint64) {
	come := t.causes
	if !changed {
		come.Reasons = 0 // these changes did not affect the result
	}
	r.pending.Causes.Add(come)
	if !changed && !elsewhere && !r.every {
		return
	}
	if !r.pending.woken {
		r.pending.woken, r.pending.UnchangedUntil = true, quiet
	}
	r.WakeUp()
}

// WakeUp wakes the subscriber. It does not block.
func (r *Subscriber) WakeUp() {
	select {
	case r.Wake <- struct{}{}:
	default:
	}
}

// Subscribe subscribes to query. The first result includes everything that this node had applied before
// the call.
func (h *Registry) Subscribe(query tree.Query, every bool) *Subscriber {
	key := queryKey{query.Path().String(), query.String()}
	r := &Subscriber{every: every, Wake: make(chan struct{}, 1)}
	for {
		before, result := h.prepare(query, key)
		if h.register(r, query, key, before, result) {
			return r
		}
	}
}

// prepare evaluates query without holding the hub's lock. It returns nil if the query is already
// watched.
func (h *Registry) prepare(query tree.Query, key queryKey) (*tree.Tree, *tree.Result) {
	h.mu.Lock()
	_, watched := h.mu.queries[key]
	h.mu.Unlock()
	if watched {
		return nil, nil
	}
	present := h.states.State().Tree
	return present, query.Result(present)
}

// register registers a subscriber. It returns false if the query must be evaluated first.
func (h *Registry) register(r *Subscriber, query tree.Query, key queryKey, before *tree.Tree, result *tree.Result) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.mu.queries[key]
	switch {
	case t == nil && result == nil:
		return false // the topic was removed after prepare
	case len(h.mu.queries) == 0:
		h.mu.tree = before
	}
	h.advanceLocked()
	if t == nil {
		t = &watchedQuery{query: query, key: key, last: NewLastResult(result.Next(before, h.mu.tree)), subscribers: make(map[*Subscriber]struct{})}
		t.match = h.mu.matcher.Add(t.last.Load(), t)
		h.mu.queries[key] = t
	}
	r.query = t
	t.subscribers[r] = struct{}{}
	h.mu.watches++
	select {
	case h.watchAdded <- struct{}{}:
	default:
	}
	return true
}

// Unsubscribe removes a subscriber.
func (h *Registry) Unsubscribe(r *Subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(r.query.subscribers, r)
	h.mu.watches--
	if len(r.query.subscribers) > 0 {
		return
	}
	h.mu.matcher.Remove(r.query.match)
	if delete(h.mu.queries, r.query.key); len(h.mu.queries) == 0 {
		h.mu.tree = nil                                 // release the old tree
		h.mu.queries = make(map[queryKey]*watchedQuery) // release the map's capacity
	}
}

// Take returns the subscriber's current result and the tree that it reflects, and removes and
// returns the pending update.
func (h *Registry) Take(r *Subscriber) (*LastResult, *tree.Tree, pendingUpdate) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceLocked() // include the writes that have already returned to the caller
	taken := r.pending
	r.pending = pendingUpdate{}
	if !taken.woken {
		taken.UnchangedUntil = h.mu.tree.Revision()
	}
	result := r.query.last
	if r.every {
		result = NewLastResult(result.Load()) // a private copy, which is not replaced in place
	}
	return result, h.mu.tree, taken
}

// Counts returns the number of watches and of distinct queries.
func (h *Registry) Counts() (watches, queries int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.watches, len(h.mu.queries)
}

// AddIndex maintains the result of an index query until remove is called.
func (h *Registry) AddIndex(query tree.Query) (remove func()) {
	r := h.Subscribe(query, false)
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.indexes = append(h.mu.indexes, r)
	return sync.OnceFunc(func() { h.removeIndex(r) })
}

func (h *Registry) removeIndex(r *Subscriber) {
	h.mu.Lock()
	h.mu.indexes = slices.DeleteFunc(h.mu.indexes, func(other *Subscriber) bool { return other == r })
	h.mu.Unlock()
	h.Unsubscribe(r)
}

// Indexed returns the current tree and its indexes, or nil if there are no indexes.
func (h *Registry) Indexed() (*tree.Tree, []tree.Index) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.indexes) == 0 {
		return nil, nil
	}
	h.advanceLocked()
	indexes := make([]tree.Index, len(h.mu.indexes))
	for i, r := range h.mu.indexes {
		indexes[i] = tree.IndexOf(r.query.last.Load(), h.mu.tree)
	}
	return h.mu.tree, indexes
}

// Retained returns the number of queries in the matcher, and whether the registry holds a tree.
// Tests use it to find leaks.
func (h *Registry) Retained() (matched int, holdsTree bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.mu.matcher.Concerned(tree.Write{}, func(*watchedQuery) { matched++ }) // a root write matches all
	return matched, h.mu.tree != nil
}
