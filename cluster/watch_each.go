package cluster

import (
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/watch"
	"example.com/gstate/tree"
)

// A watch of every change replays the writes that affect its query, one change at a
// time, from the node's history. It therefore sees every state of the query, even
// within one applied batch.

// each yields every change since the last call.
func (w *watchLoop) each(ctx context.Context) error {
	shared, current, update, err := w.node.watches.Take(w.subscriber)
	if err != nil {
		return err
	}
	after := max(w.revision, update.UnchangedUntil)
	if after >= current.Revision() {
		w.revision = after
		return nil
	}
	replayer, err := watch.Continue(ctx, w.node.history, w.result.Load(), after, current)
	if err == nil {
		err = w.replay(ctx, replayer, current)
	}
	if errors.Is(err, ErrCompacted) {
		w.unreported.Add(update.Causes)
		return w.reset(Event{}, err)
	}
	// The replayed result would drift apart from the shared one, into a copy that nothing accounts for.
	if err == nil && shared.Load().Equal(w.result.Load()) {
		w.advance(shared, w.revision)
	}
	return err
}

// replay yields the changes of replayer, which end with the tree current.
func (w *watchLoop) replay(ctx context.Context, replayer *watch.Replayer, current *tree.Tree) error {
	err := replayer.Replay(ctx, w.change)
	if err == nil {
		w.revision = current.Revision()
	}
	return err
}

// change yields an event if a replayed change alters the result.
func (w *watchLoop) change(step watch.Step) error {
	if err := w.authorize(step.Result); err != nil {
		return err
	}
	if step.Concerned {
		w.unreported.Add(watch.Causes{Expelled: watch.ExpelledAt(w.query.Path(), step.Expelled)})
	}
	if step.Result.Equal(w.result.Load()) {
		w.advance(watch.NewLastResult(step.Result), step.Revision)
		return nil
	}
	return w.emit(Event{Reasons: step.Reasons}, watch.NewLastResult(step.Result), step.Revision)
}

// reset yields e with the current result and Reset set, because the history lacks changes.
func (w *watchLoop) reset(e Event, compacted error) error {
	if w.options.endWhenSlow {
		return fmt.Errorf("%w: %w", ErrSlow, compacted)
	}
	result, current, update, err := w.node.watches.Take(w.subscriber)
	if err != nil {
		return err
	}
	if e.Reset = true; !e.Synced {
		w.unreported.Add(update.Causes)
	}
	return w.emit(e, result, current.Revision())
}
