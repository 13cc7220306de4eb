package cluster

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/load"
	"example.com/gstate/tree"
)

// errStopped means that the consumer has stopped iterating.
var errStopped = errors.New("the consumer stopped the watch")

// watchLoop is the state of one iteration over a query's results.
type watchLoop struct {
	node       *Node
	query      tree.Query
	options    watchOptions
	yield      func(Event, error) bool
	subscriber *watch.Subscriber
	metered    *load.Watch
	// wake is the subscriber's channel. The members of a watchGroup share it.
	wake chan struct{}
	// past is set if the watch reads the history.
	past *history.Session
	// result is the query's latest result, as of revision.
	result   *watch.LastResult
	revision uint64
	// lastSent is the result of the last event, and lastSentAt is when it was yielded (set only with the
	// Progress option). unreported accumulates the causes that no event has reported yet.
	lastSent   *watch.LastResult
	lastSentAt time.Time
	unreported watch.Causes
	// idle fires when a progress event is due. It is nil until await first needs it.
	idle *time.Timer
	// listedUpTo is the highest revision that the consumer's list can show; see boundList.
	listedUpTo atomic.Uint64
}

// run yields events until the watch ends. It returns errStopped if the consumer stops it.
func (w *watchLoop) run(ctx context.Context) error {
	if err := w.node.awaitServing(ctx); err != nil {
		return err
	}
	rolledBack, err := w.checkSince(ctx)
	if err != nil {
		return err
	}
	if w.options.resume || w.options.every {
		ctx, w.past = w.node.history.Begin(ctx)
		defer w.past.End()
	}
	if err := w.subscribe(ctx); err != nil {
		return err
	}
	defer w.node.watches.Unsubscribe(w.subscriber)
	defer context.AfterFunc(ctx, w.subscriber.WakeUp)()
	if w.options.newUndoTest != nil {
		stop := w.boundList(ctx)
		defer stop()
	}
	if rolledBack {
		err = w.reset(Event{Synced: true, RolledBack: true}, errRolledBack)
	} else {
		err = w.begin(ctx)
	}
	if err != nil {
		return err
	}
	for {
		w.subscriber.Replayed()
		due, err := w.await(ctx)
		if err != nil {
			return err
		}
		before := w.lastSentAt
		if due != dueInterval || w.behindList() || !w.skipUnchanged() {
			if err := w.poll(ctx); err != nil {
				return err
			}
		}
		if due == dueMilestone || due == dueInterval && w.lastSentAt == before {
			if err := w.emit(Event{Progress: true}, w.result, w.revision); err != nil {
				return err
			}
			w.options.milestones.Pass(w.revision)
		}
	}
}

// subscribe registers the query, and replaces it with the form that shares sorted lists.
func (w *watchLoop) subscribe(ctx context.Context) (err error) {
	w.subscriber, err = w.node.watches.Subscribe(ctx, w.query, watch.Options{Every: w.options.every, Values: !w.options.onlyChanges, Entries: w.options.entries, Wake: w.wake})
	if err == nil {
		w.query, w.wake = w.subscriber.Query(), w.subscriber.Wake
	}
	return err
}

// take returns the subscriber's current result, the tree that it reflects, and what has led to it.
func (w *watchLoop) take() (*watch.LastResult, *tree.Tree, watch.Update, error) {
	return w.node.watches.Take(w.subscriber)
}

// begin yields the initial events, up to and including the Synced one.
func (w *watchLoop) begin(ctx context.Context) error {
	result, current, update, err := w.take()
	switch {
	case err != nil:
		return err
	case w.options.resume:
		return w.resume(ctx, result, current, update)
	}
	return w.emit(Event{Synced: true}, result, current.Revision())
}

// progressDue is why a progress event is due.
type progressDue uint8

const (
	notDue progressDue = iota
	// dueInterval follows the interval of the option Progress without an event.
	dueInterval
	// dueMilestone means that the node has applied a revision of watchOptions.milestones. Another event does not
	// replace that progress event, because a feed may withhold the other event.
	dueMilestone
)

// await waits for an update, or until a progress event is due, which it reports. Cancellation of
// ctx and node shutdown also arrive through the wake channel. Their own channels are shared by many
// watches, and a select on them would cost more than all other work per event.
func (w *watchLoop) await(ctx context.Context) (due progressDue, err error) {
	if err := w.ended(ctx); err != nil {
		return notDue, err
	}
	if w.options.progress == 0 && w.options.milestones == nil {
		<-w.wake
		return notDue, w.ended(ctx)
	}
	var idle <-chan time.Time
	if w.options.progress > 0 {
		left := time.Until(w.lastSentAt.Add(w.options.progress))
		if w.idle == nil {
			w.idle = time.NewTimer(left)
		} else {
			w.idle.Reset(left)
		}
		defer w.idle.Stop()
		idle = w.idle.C
	}
	for {
		reached, added, applied := w.checkMilestones()
		if reached {
			return dueMilestone, nil
		}
		select {
		case <-w.wake:
			return notDue, w.ended(ctx)
		case <-idle:
			return dueInterval, nil
		case <-added:
		case <-applied:
		}
	}
}

// checkMilestones reports whether the node has applied a milestone. Otherwise the channels, which may be nil, report
// when to check again.
func (w *watchLoop) checkMilestones() (reached bool, added, applied <-chan struct{}) {
	next, pending, added := w.options.milestones.Next()
	if !pending {
		return false, added, nil
	}
	state, applied, err := w.node.applied.Observe()
	if err != nil { // the node is stopping, which wakes the watch
		return false, nil, nil
	}
	return state.Tree.Revision() >= next, added, applied
}

// ended returns the reason that the watch must end, or nil.
func (w *watchLoop) ended(ctx context.Context) error {
	switch running := w.node.tasks.Context(); {
	case ctx.Err() != nil:
		return context.Cause(ctx)
	case running.Err() != nil:
		return context.Cause(running)
	}
	return nil
}

// skipUnchanged is a cheaper poll for an idle watch. It returns false if poll is needed.
func (w *watchLoop) skipUnchanged() bool {
	revision, unchanged := w.node.watches.UnchangedUntil(w.subscriber)
	if unchanged {
		w.revision = max(w.revision, revision)
	}
	return unchanged
}

// poll yields the changes since the last call.
func (w *watchLoop) poll(ctx context.Context) error {
	if w.options.every {
		return w.each(ctx)
	}
	if w.behindList() {
		return w.followList(ctx)
	}
	return w.latest()
}

// latest yields the current result if it has changed.
func (w *watchLoop) latest() error {
	result, current, update, err := w.take()
	if err != nil {
		return err
	}
	return w.report(result, current, update)
}

// report yields result, which reflects current, if it has changed.
func (w *watchLoop) report(result *watch.LastResult, current *tree.Tree, update watch.Update) error {
	if err := w.authorize(result.Load()); err != nil {
		return err
	}
	w.unreported.Add(update.Causes)
	if result.Load().Equal(w.result.Load()) {
		w.advance(result, current.Revision())
		return nil
	}
	return w.emit(Event{Reasons: w.unreported.Reasons, quietUntil: update.UnchangedUntil}, result, current.Revision())
}

// authorize calls the GuardLinks callback if the result follows links.
func (w *watchLoop) authorize(result *tree.Result) error {
	if w.options.guard == nil || !result.Follows() {
		return nil
	}
	return w.options.guard(tree.Internals.ResultReads(result))
}

// advance moves to a result that equals the previous one, without an event. The result also
// replaces lastSent, to release the old tree, unless it has the same value from different items.
func (w *watchLoop) advance(result *watch.LastResult, revision uint64) {
	w.revision = revision
	if result.Load() == w.result.Load() {
		return
	}
	if w.result = result; len(tree.Internals.DeltasByChild(result.Load(), w.lastSent.Load())) == 0 {
		w.lastSent = result
	}
}

// emit fills in the remaining fields of an event and yields it.
func (w *watchLoop) emit(e Event, result *watch.LastResult, revision uint64) error {
	e.result, e.before, e.Revision, e.time = result.Load(), nil, revision, w.node.applied.State().Time
	err := cmp.Or(w.authorize(e.result), e.result.Err())
	if err != nil {
		return err
	}
	if w.lastSent != nil {
		e.before = w.lastSent.Load()
	}
	e.Exists, e.quietUntil = e.result.Exists(), max(e.quietUntil, w.revision)
	if !w.options.onlyChanges {
		e.Value, _ = tree.Internals.LazyValue(e.result, e.before)
	}
	e.Expelled, w.unreported.Expelled = w.unreported.Expelled, nil
	if !e.Progress {
		w.unreported.Reasons = 0
		w.node.load.RecordEvent(w.metered)
	}
	w.result, w.revision, w.lastSent = result, revision, result
	if !w.yield(e, nil) {
		return errStopped
	}
	if len(e.Expelled) > 0 {
		w.node.watches.Reported(w.subscriber)
	}
	if w.options.progress > 0 {
		w.lastSentAt = time.Now()
	}
	return nil
}
