package cluster

import (
	"context"

	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/cluster/internal/watch"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A watch of every change replays the writes that affect its query, one change at a
// time, from a tree in the node's history. It therefore sees every state of the
// query, even within one applied batch.

// each yields every change since the last call.
func (w *watchLoop) each(ctx context.Context) error {
	_, current, update := w.node.watches.Take(w.subscriber)
	after := max(w.revision, update.UnchangedUntil)
	_, segments, known := w.node.applied.Since(after)
	if !known {
		w.unreported.Add(update.Causes)
		return w.reset()
	}
	return w.eachIn(ctx, segments, after, current)
}

// eachIn yields the changes in segments after the revision after, up to the revision of current.
func (w *watchLoop) eachIn(ctx context.Context, segments []applied.Segment, after uint64, current *tree.Tree) error {
	if len(segments) == 0 {
		w.revision = after
		return nil
	}
	replayer := watch.NewReplayer(segments, current, w.result.Load())
	for change := range applied.ChangesUpTo(segments, current.Revision()) {
		if change.Revision <= after {
			replayer.Replay(change)
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.change(replayer, change); err != nil {
			return err
		}
	}
	w.revision = current.Revision()
	return nil
}

// change replays one change, and yields an event if it alters the result.
func (w *watchLoop) change(replayer *watch.Replayer, change fsm.Change) error {
	next, concerned := replayer.Next(w.result.Load(), change)
	if err := w.authorize(next); err != nil {
		return err
	}
	if concerned {
		w.unreported.Add(watch.Causes{Expelled: watch.ExpelledAt(w.query.Path(), change.Expelled)})
	}
	if next.Equal(w.result.Load()) {
		w.advance(watch.NewLastResult(next), change.Revision)
		return nil
	}
	return w.emit(Event{Reasons: change.Reasons}, watch.NewLastResult(next), change.Revision)
}

// reset yields the current result with Reset set, because changes may have been missed.
func (w *watchLoop) reset() error {
	if w.options.endWhenSlow {
		return ErrSlow
	}
	result, current, update := w.node.watches.Take(w.subscriber)
	w.unreported.Add(update.Causes)
	return w.emit(Event{Reset: true}, result, current.Revision())
}

// resultAt returns the result at an earlier revision, and segments with all changes since. It
// returns false if the history does not reach back that far.
func (w *watchLoop) resultAt(revision uint64) (*tree.Result, []applied.Segment, bool) {
	state, segments, known := w.node.applied.Since(revision)
	if !known || len(segments) == 0 {
		return w.query.Result(state.Tree), nil, known
	}
	return w.query.Result(watch.TreeAt(segments, revision)), segments, true
}
