package cluster

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// A watch of every change replays the writes that affect its query, one change at a
// time, from the node's history. It therefore sees every state of the query, even
// within one applied batch.

// resume yields the initial events of a watch with Since. latest is the result for current.
func (w *watchLoop) resume(ctx context.Context, latest *watch.LastResult, current *tree.Tree, update watch.Update) error {
	synced, revision, job := Event{Synced: true}, current.Revision(), account.JobOf(ctx)
	job.Keep(current) // the watch may wait long for its turn
	defer job.Drop(current)
	since := w.options.since
	refusal := w.authorizePast(latest.Load())
	if refusal != nil {
		return w.resumeWithoutPast(latest, current, refusal)
	}
	span := w.node.watches.Span(ctx, w.past, w.subscriber, update, since)
	if span.Unchanged() {
		w.lastSent = latest
		return w.emit(synced, latest, revision)
	}
	replayer, err := watch.Resume(ctx, w.past, w.query, since, span, current)
	if errors.Is(err, ErrCompacted) {
		return w.reset(synced, err)
	} else if err != nil {
		return err
	}
	defer replayer.Close()
	refusal = w.authorizePast(replayer.Result()) // its links may have had other targets
	if refusal != nil {
		return replayer.Await(func() error { return w.resumeWithoutPast(latest, current, refusal) })
	}
	if err := w.authorize(replayer.Result()); err != nil {
		return err
	}
	if w.lastSent = watch.NewLastResult(replayer.Result()); !w.options.every {
		err = w.skip(ctx, replayer, latest, current, 0)
		if errors.Is(err, ErrCompacted) {
			return replayer.Await(func() error { return w.reset(synced, err) })
		} else if err != nil {
			return err
		}
		return replayer.Await(func() error { return w.emit(synced, latest, revision) })
	}
	w.result = watch.NewLastResult(replayer.Result())
	if err := w.replay(ctx, replayer, latest, revision); errors.Is(err, ErrCompacted) {
		return replayer.Await(func() error { return w.reset(synced, err) })
	} else if err != nil {
		return err
	}
	replayer.Close()
	return w.emit(synced, latest, revision)
}

// authorizePast calls the GuardHistory callback for what result reads.
func (w *watchLoop) authorizePast(result *tree.Result) error {
	if w.options.pastGuard == nil {
		return nil
	}
	return w.options.pastGuard(tree.Internals.ResultReads(result))
}

// resumeWithoutPast is resume for a consumer that may not see the history.
func (w *watchLoop) resumeWithoutPast(latest *watch.LastResult, current *tree.Tree, refusal error) error {
	w.options.newUndoTest = nil
	switch {
	case watch.UnchangedSince(current, tree.Internals.ResultReads(latest.Load()), w.options.since):
		w.lastSent = latest
		return w.emit(Event{Synced: true}, latest, current.Revision())
	case w.options.every:
		return refusal
	}
	return w.emit(Event{Synced: true, Reset: true}, latest, current.Revision())
}

// each yields every change since the last call.
func (w *watchLoop) each(ctx context.Context) error {
	latest, current, update, err := w.take()
	if err != nil {
		return err
	}
	after, revision := max(w.revision, update.UnchangedUntil), current.Revision()
	if after >= revision {
		if w.revision = after; latest.Load().Equal(w.result.Load()) {
			w.advance(latest, after) // the result may have moved from a slice to the whole tree
		}
		return nil
	}
	causes := update.Causes
	if update.Sole != 0 {
		err = w.change(Event{Reasons: causes.Reasons}, causes.Expelled, latest.Load(), update.Sole)
		w.revision = revision
		return err
	}
	w.past.Live = true
	if span := w.node.watches.Span(ctx, w.past, w.subscriber, update, after); span.Unchanged() {
		w.advance(latest, revision)
	} else {
		var replayer *watch.Replayer
		if replayer, err = watch.Continue(ctx, w.past, w.result.Load(), after, span); err == nil {
			err = w.replay(ctx, replayer, latest, revision)
			replayer.Close()
		}
	}
	if errors.Is(err, ErrCompacted) {
		w.unreported.Add(causes)
		return w.reset(Event{}, err)
	}
	// The replay sees each result, so it may keep none of the deletions that the registry has charged for.
	if len(causes.Expelled) > 0 && len(w.unreported.Expelled) == 0 {
		w.node.watches.Reported(w.subscriber)
	}
	return err
}

// replay yields the changes of replayer up to revision, at which the result is latest.
func (w *watchLoop) replay(ctx context.Context, replayer *watch.Replayer, latest *watch.LastResult, revision uint64) error {
	goal := watch.Goal{Query: w.query, Revision: revision, Result: latest.Load(), Values: !w.options.onlyChanges}
	if err := replayer.Replay(ctx, goal, w.replayed); err != nil {
		return err
	}
	// The replay may have skipped the last change, and ended with a result of a past tree.
	if w.revision = revision; goal.Result.Equal(w.result.Load()) {
		w.advance(latest, revision)
	}
	return nil
}

// replayed is like change for a step of a replay.
func (w *watchLoop) replayed(step watch.Step) error {
	return w.change(Event{Reasons: step.Reasons}, step.Seen, step.Result, step.Revision)
}

// change yields e if the change with the given revision and automatic deletions alters the result.
func (w *watchLoop) change(e Event, expelled []Expelled, result *tree.Result, revision uint64) error {
	if err := w.authorize(result); err != nil {
		return err
	}
	unchanged := result.Equal(w.result.Load())
	if !unchanged || !w.subscriber.Narrowed() { // otherwise the deletions are those of other entries
		w.unreported.Add(watch.Causes{Expelled: expelled})
	}
	if unchanged {
		w.advance(watch.NewLastResult(result), revision)
		return nil
	}
	return w.emit(e, watch.NewLastResult(result), revision)
}

// reset yields e with the current result and Reset set, because the history lacks changes.
func (w *watchLoop) reset(e Event, compacted error) error {
	if w.options.endWhenSlow {
		return fmt.Errorf("%w: %w", ErrSlow, compacted)
	}
	w.options.newUndoTest = nil // the consumer discards its list
	result, current, update, err := w.take()
	if err != nil {
		return err
	}
	if e.Reset = true; !e.Synced {
		w.unreported.Add(update.Causes)
	}
	return w.emit(e, result, current.Revision())
}
