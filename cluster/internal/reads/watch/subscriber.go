package watch

import (
	"slices"
	"sync/atomic"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Subscriber is one watch of a query. The registry's mutex guards its pending update.
type Subscriber struct {
	query   *watchedQuery
	options Options
	// route is nil if the filter has none.
	route *route
	// Wake receives a value when an update is pending or the watch ends.
	Wake    chan struct{}
	pending Update
	// notified reports that Take may have news. It is set before the registry's settled revision passes the cause.
	notified atomic.Bool
	// taken is the result that Take has last returned, which the consumer holds too. It is nil with Options.Every.
	taken *LastResult
	// expelled bounds the automatic deletions that are pending, or taken and not yet reported.
	expelled int
	// With Options.Every, unread keeps the changes of the pending update in memory, and replaying those
	// of the update that Take has last returned. Only the consumer's goroutine uses replaying.
	unread, replaying *applied.Hold
}

// Replayed reports that the consumer no longer needs the changes of the update that it has taken. It does not block.
func (s *Subscriber) Replayed() {
	s.replaying.End()
	s.replaying = nil
}

// dropPending discards the pending update.
func (s *Subscriber) dropPending() {
	s.unread.End()
	s.pending, s.unread = Update{}, nil
}

// Query returns the subscriber's query in the form that reads the shared orders. Its result for
// a past tree then costs only the changes since.
func (s *Subscriber) Query() tree.Query { return s.query.query }

// Narrowed reports that the subscriber's results have only the entries of [Options.Entries]. It never changes.
func (s *Subscriber) Narrowed() bool { return s.options.Entries != nil && s.query.route != nil }

// Update describes the changes since a subscriber has last called Take.
type Update struct {
	// woken reports that the subscriber was woken for this update.
	woken bool
	// UnchangedUntil is a revision up to which there was nothing to report.
	UnchangedUntil uint64
	Causes         Causes
	// Sole is the revision of the only change since then that concerns the subscriber's route, which therefore needs
	// no replay. It is 0 if there may be several.
	Sole uint64
	// from and to are the slices on which the result was computed at UnchangedUntil, and is now.
	from, to *tree.Slice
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

// notify adds the causes of the changes after the revision of since to the pending update. It wakes
// the subscriber if the result has changed or wake is set.
func (s *Subscriber) notify(causes Causes, changed, wake bool, since *applied.Hold) {
	s.notified.Store(true)
	s.pending.Sole = 0
	if !changed {
		causes.Reasons = 0 // these changes did not affect the result
	}
	s.pending.Causes.Add(causes)
	s.countExpelled(min(s.expelled+len(causes.Expelled), 2*maxExpelled))
	if !changed && !wake {
		return
	}
	if q := s.query; !s.pending.woken {
		s.pending.woken, s.pending.UnchangedUntil = true, since.Revision()
		if s.options.Every {
			s.unread, s.pending.from = since.Share(), q.formerSlice
			if q.changes == 1 && q.formerSlice != nil && q.slice != nil {
				s.pending.Sole = q.touched
			}
		}
	}
	s.WakeUp()
}

func (s *Subscriber) countExpelled(n int) {
	s.query.expelled += n - s.expelled
	s.expelled = n
}

// Reported records that the consumer no longer holds the automatic deletions that it has taken.
func (r *Registry) Reported(s *Subscriber) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if q := s.query; q.err == nil {
		s.countExpelled(len(s.pending.Causes.Expelled))
		_ = r.chargeQuery(q, q.owned > 0) // it shrinks
	}
}

// WakeUp wakes the subscriber. It does not block.
func (s *Subscriber) WakeUp() {
	s.notified.Store(true)
	lifecycle.Wake(s.Wake)
}

// UnchangedUntil returns the revision of the registry's last complete pass, if nothing has concerned s since it last
// called Take. That is the current revision, unless the registry is busy. It can then be lower than the one that Take has returned.
//
// It never waits for the mutex. Thousands of idle watches call it for their progress events, and on a busy
// machine a queue of them at the mutex would delay the watches that have a change.
func (r *Registry) UnchangedUntil(s *Subscriber) (revision uint64, unchanged bool) {
	r.tryAdvance()
	revision = r.settled.Load() // first, so that notified covers it
	return revision, !s.notified.Load()
}

// tryAdvance updates all results to the current state, unless another goroutine holds the mutex.
func (r *Registry) tryAdvance() {
	if !r.mu.TryLock() {
		return
	}
	defer r.mu.Unlock()
	if !r.idle() {
		r.advanceLocked()
	}
}

// Take returns the subscriber's current result and the tree that it reflects, and removes and
// returns the pending update. It fails once a Watch has ended for lack of memory.
func (r *Registry) Take(s *Subscriber) (*LastResult, *tree.Tree, Update, error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if s.query.err == nil {
		r.advanceLocked() // include the writes that have already returned to the caller
	}
	if err := s.query.err; err != nil {
		return nil, nil, Update{}, err
	}
	result, taken := r.takeLocked(s)
	return result, r.mu.tree, taken, nil
}

// Taken is what [Registry.TakeAll] returns for one subscriber.
type Taken struct {
	Result *LastResult
	Update Update
}

// TakeAll is like Take for several subscribers, whose results all reflect the returned tree.
func (r *Registry) TakeAll(subscribers []*Subscriber) ([]Taken, *tree.Tree, error) {
	if len(subscribers) == 0 {
		return nil, r.states.Tree(), nil
	}
	all := make([]Taken, len(subscribers))
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.idle() {
		r.advanceLocked()
	}
	for i, s := range subscribers {
		if s.query.err != nil {
			return nil, nil, s.query.err
		}
		all[i].Result, all[i].Update = r.takeLocked(s)
	}
	return all, r.mu.tree, nil
}

func (r *Registry) takeLocked(s *Subscriber) (*LastResult, Update) {
	s.notified.Store(false)
	taken := s.pending
	taken.to = s.query.slice
	s.Replayed()
	s.pending, s.unread, s.replaying = Update{}, nil, s.unread
	if !taken.woken {
		taken.UnchangedUntil = r.mu.tree.Revision()
	}
	result := s.query.last
	if s.options.Every {
		result = NewLastResult(result.Load()) // a private copy, which is not replaced in place
	} else {
		s.taken = result
	}
	return result, taken
}
