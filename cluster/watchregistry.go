package cluster

import (
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// watchRegistry keeps the results of all watched queries current, and wakes their watchers. A
// change costs work only for the queries that it can affect, and watches of the
// same query share one result. The hub never waits for a watcher, and the apply
// goroutine never waits for the hub.
type watchRegistry struct {
	progress *appliedState
	// watchAdded wakes run when a watch is added.
	watchAdded chan struct{}

	mu struct {
		sync.Mutex
		// tree is the tree that the results reflect, or nil if nothing is watched.
		tree    *tree.Tree
		topics  map[queryKey]*watchedQuery
		matcher tree.Matcher[*watchedQuery]
		watches int
		indexes []*subscriber // subscriptions made by AddIndex
	}
}

// watchedQuery is one watched query. The hub's mutex guards it.
type watchedQuery struct {
	query       tree.Query
	key         queryKey
	match       *tree.Match[*watchedQuery]
	last        *lastResult
	subscribers map[*subscriber]struct{}
	// touched is the revision of the last change in the current pass that may affect the query, or
	// 0. causes accumulates the causes of those changes.
	touched uint64
	causes  causes
}

// queryKey identifies equal queries. The path is a separate field because the JSON text can be the
// same for two different paths that are not valid UTF-8.
type queryKey struct{ path, text string }

// lastResult is a result that watchers have seen. An identical newer result replaces it
// in place, so that an idle watcher does not keep an old tree alive.
type lastResult struct{ atomic.Pointer[tree.Result] }

func newLastResult(result *tree.Result) *lastResult {
	s := new(lastResult)
	s.Store(result)
	return s
}

// subscriber is one subscriber of a topic. The hub's mutex guards its news.
type subscriber struct {
	topic *watchedQuery
	// every requests a wakeup for each change that may affect the query, not only for new results.
	every bool
	// wake receives a value when an update is pending or the watch ends.
	wake    chan struct{}
	pending pendingUpdate
}

// pendingUpdate is a subscriber's pending update.
type pendingUpdate struct {
	// woken reports that the subscriber was woken for this update.
	woken bool
	// unchangedUntil is a revision up to which there was nothing to report.
	unchangedUntil uint64
	causes         causes
}

// causes records why a result changed, and which items were deleted automatically meanwhile.
type causes struct {
	reasons  fsm.Reasons
	expelled []fsm.Expelled
}

// maxExpelled limits the automatic deletions retained for one subscriber.
const maxExpelled = 4096

// add merges in later causes. Beyond maxExpelled, it drops the oldest deletions.
func (c *causes) add(more causes) {
	c.reasons |= more.reasons
	c.expelled = append(c.expelled, more.expelled...)
	if surplus := len(c.expelled) - maxExpelled; surplus > 0 {
		c.expelled = slices.Delete(c.expelled, 0, surplus)
	}
}

func newWatchRegistry(p *appliedState) *watchRegistry {
	h := &watchRegistry{progress: p, watchAdded: make(chan struct{}, 1)}
	h.mu.topics = make(map[queryKey]*watchedQuery)
	return h
}

// run keeps the results up to date until ctx is done, and then wakes all subscribers.
func (h *watchRegistry) run(ctx context.Context) {
	defer h.wakeAll()
	for ctx.Err() == nil {
		_, changed, _ := h.progress.next()
		if !h.advance() {
			changed = h.watchAdded
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

func (h *watchRegistry) wakeAll() {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, t := range h.mu.topics {
		for r := range t.subscribers {
			r.wakeUp()
		}
	}
}

// advance updates all results to the current state. It returns false if nothing is watched.
func (h *watchRegistry) advance() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.mu.topics) == 0 {
		return false
	}
	h.advanceLocked()
	return true
}

func (h *watchRegistry) advanceLocked() {
	old := h.mu.tree
	if h.progress.state.Load().Tree == old {
		return // skip progress's lock, on which all woken subscribers would contend
	}
	state, segments, known := h.progress.since(old.Revision())
	h.mu.tree = state.Tree
	var touched []*watchedQuery
	if known {
		touched = h.affected(segments, old.Revision())
	} else {
		for _, t := range h.mu.topics {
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
func (h *watchRegistry) affected(segments []segment, after uint64) []*watchedQuery {
	var touched []*watchedQuery
	for _, s := range segments {
		for _, change := range s.changes {
			if change.Revision > after {
				touched = h.affectedBy(change, touched)
			}
		}
	}
	return touched
}

// affectedBy appends the topics that change may affect to touched, without duplicates.
func (h *watchRegistry) affectedBy(change fsm.Change, touched []*watchedQuery) []*watchedQuery {
	for _, write := range change.Writes {
		h.mu.matcher.Concerned(write, func(t *watchedQuery) {
			if t.touched == change.Revision {
				return
			}
			if t.touched == 0 {
				touched = append(touched, t)
			}
			t.touched = change.Revision
			t.causes.add(causes{change.Reasons, expelledAt(t.query.Path(), change.Expelled)})
		})
	}
	return touched
}

// expelledAt returns the deleted items that were at path, or were its descendants or ancestors.
func expelledAt(path tree.Path, expelled []fsm.Expelled) []fsm.Expelled {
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
		t.last = newLastResult(next)
	} else {
		t.last.Store(next)
	}
	elsewhere := next.Follows() && !slices.EqualFunc(next.Reads(), before.Reads(), tree.Path.Equal)
	for r := range t.subscribers {
		r.notify(t, changed, elsewhere, old.Revision())
	}
	t.touched, t.causes = 0, causes{}
}

// notify adds the topic's changes after revision quiet to the pending update, and wakes the
// subscriber if needed. elsewhere reports that links now resolve to other paths, for GuardLinks.
func (r *subscriber) notify(t *watchedQuery, changed, elsewhere bool, quiet uint64) {
	come := t.causes
	if !changed {
		come.reasons = 0 // these changes did not affect the result
	}
	r.pending.causes.add(come)
	if !changed && !elsewhere && !r.every {
		return
	}
	if !r.pending.woken {
		r.pending.woken, r.pending.unchangedUntil = true, quiet
	}
	r.wakeUp()
}

// wakeUp wakes the subscriber. It does not block.
func (r *subscriber) wakeUp() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// subscribe subscribes to query. The first result includes everything that this node had applied before
// the call.
func (h *watchRegistry) subscribe(query tree.Query, every bool) *subscriber {
	key := queryKey{query.Path().String(), query.String()}
	r := &subscriber{every: every, wake: make(chan struct{}, 1)}
	for {
		before, result := h.prepare(query, key)
		if h.register(r, query, key, before, result) {
			return r
		}
	}
}

// prepare evaluates query without holding the hub's lock. It returns nil if the query is already
// watched.
func (h *watchRegistry) prepare(query tree.Query, key queryKey) (*tree.Tree, *tree.Result) {
	h.mu.Lock()
	_, watched := h.mu.topics[key]
	h.mu.Unlock()
	if watched {
		return nil, nil
	}
	present := h.progress.now().Tree
	return present, query.Result(present)
}

// register registers a subscriber. It returns false if the query must be evaluated first.
func (h *watchRegistry) register(r *subscriber, query tree.Query, key queryKey, before *tree.Tree, result *tree.Result) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.mu.topics[key]
	switch {
	case t == nil && result == nil:
		return false // the topic was removed after prepare
	case len(h.mu.topics) == 0:
		h.mu.tree = before
	}
	h.advanceLocked()
	if t == nil {
		t = &watchedQuery{query: query, key: key, last: newLastResult(result.Next(before, h.mu.tree)), subscribers: make(map[*subscriber]struct{})}
		t.match = h.mu.matcher.Add(t.last.Load(), t)
		h.mu.topics[key] = t
	}
	r.topic = t
	t.subscribers[r] = struct{}{}
	h.mu.watches++
	select {
	case h.watchAdded <- struct{}{}:
	default:
	}
	return true
}

// unsubscribe removes a subscriber.
func (h *watchRegistry) unsubscribe(r *subscriber) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(r.topic.subscribers, r)
	h.mu.watches--
	if len(r.topic.subscribers) > 0 {
		return
	}
	h.mu.matcher.Remove(r.topic.match)
	if delete(h.mu.topics, r.topic.key); len(h.mu.topics) == 0 {
		h.mu.tree = nil                                // release the old tree
		h.mu.topics = make(map[queryKey]*watchedQuery) // release the map's capacity
	}
}

// take returns the subscriber's current result and the tree that it reflects, and removes and
// returns the pending update.
func (h *watchRegistry) take(r *subscriber) (*lastResult, *tree.Tree, pendingUpdate) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.advanceLocked() // include the writes that have already returned to the caller
	taken := r.pending
	r.pending = pendingUpdate{}
	if !taken.woken {
		taken.unchangedUntil = h.mu.tree.Revision()
	}
	result := r.topic.last
	if r.every {
		result = newLastResult(result.Load()) // a private copy, which is not replaced in place
	}
	return result, h.mu.tree, taken
}

// counts returns the number of watches and of distinct queries.
func (h *watchRegistry) counts() (watches, queries int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.mu.watches, len(h.mu.topics)
}
