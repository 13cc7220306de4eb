package cluster

import (
	"context"
	"errors"
	"math"
	"sync"

	"example.com/gstate/cluster/internal/reads/watch"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// This file replays changes for a typed watch that follows a list. map_watch_undone.go explains why.

// undoTest gets the subtree around each change of one replay, and reports whether an event must precede that change.
type undoTest func(before, after tree.Item) bool

// skip prepares one event that leads from the replayer's result to latest, the result for current. It first yields the
// events that an undoTest requests, with the given reasons.
func (w *watchLoop) skip(ctx context.Context, replayer *watch.Replayer, latest *watch.LastResult, current *tree.Tree, reasons Reasons) error {
	err := replayer.Skip(ctx, latest.Load(), current)
	if err != nil || w.options.newUndoTest == nil {
		return err
	}
	goal := watch.Goal{Query: w.query, Revision: current.Revision(), Result: latest.Load(), Coalesced: true}
	undoes, previous := w.options.newUndoTest(), replayer.Result()
	return replayer.Replay(ctx, goal, func(step watch.Step) error {
		last := previous
		previous = step.Result
		if !undoes(last.Item(), step.Result.Item()) {
			return nil
		}
		return w.emit(Event{Reasons: reasons}, watch.NewLastResult(last), step.Revision-1)
	})
}

// boundList sets listedUpTo. The list may come from a node that is ahead of this one, so only a linearizable read
// bounds its revisions. That read runs in the background, because a watch must work without a quorum.
func (w *watchLoop) boundList(ctx context.Context) (stop func()) {
	w.listedUpTo.Store(math.MaxUint64)
	ctx, cancel := context.WithCancel(ctx)
	var reader sync.WaitGroup
	reader.Go(func() {
		t, err := w.options.read(w.node, ctx)
		if err == nil {
			w.listedUpTo.Store(t.Revision())
			w.subscriber.WakeUp() // changes that cancel each other may not have woken it
		}
	})
	return func() {
		cancel()
		reader.Wait()
	}
}

// behindList reports whether the consumer's list can show a revision that the watch has not reached.
func (w *watchLoop) behindList() bool {
	return w.options.newUndoTest != nil && w.revision < w.listedUpTo.Load()
}

// followList is like latest, but also reports the entries that have changed back.
func (w *watchLoop) followList(ctx context.Context) error {
	latest, current, update, err := w.take()
	if err != nil {
		return err
	}
	err = w.skipTo(ctx, latest, current, update)
	if errors.Is(err, ErrCompacted) {
		w.unreported.Add(update.Causes)
		return w.reset(Event{}, err)
	} else if err != nil {
		return err
	}
	return w.report(latest, current, update)
}

// skipTo calls skip for the changes from the watch's revision to current.
func (w *watchLoop) skipTo(ctx context.Context, latest *watch.LastResult, current *tree.Tree, update watch.Update) error {
	if current.Revision() <= w.revision+1 { // one change cannot undo itself
		return nil
	}
	job := account.JobOf(ctx)
	job.Keep(current) // the watch may wait long for its turn
	defer job.Drop(current)
	span := w.node.watches.Span(ctx, w.past, w.subscriber, update, w.revision)
	if span.Unchanged() {
		return nil
	}
	replayer, err := watch.Resume(ctx, w.past, w.query, w.revision, span, current)
	if err != nil {
		return err
	}
	defer replayer.Close()
	return w.skip(ctx, replayer, latest, current, update.Causes.Reasons)
}
