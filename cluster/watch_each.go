package cluster

import (
	"context"
	"iter"
	"slices"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A watch of every change replays the writes that affect its query, one change at a
// time, from a tree in the node's history. It therefore sees every state of the
// query, even within one applied batch.

// each yields every change since the last call.
func (w *watch) each(ctx context.Context) error {
	_, present, news := w.node.watches.take(w.subscriber)
	after := max(w.revision, news.unchangedUntil)
	_, segments, known := w.node.applied.since(after)
	if !known {
		w.unreported.add(news.causes)
		return w.reset()
	}
	return w.eachIn(ctx, segments, after, present)
}

// eachIn yields the changes in segments after the revision after, up to the revision of present.
func (w *watch) eachIn(ctx context.Context, segments []segment, after uint64, present *tree.Tree) error {
	if len(segments) == 0 {
		w.revision = after
		return nil
	}
	replayer := newReplayer(segments, present, w.result.Load())
	for change := range changesUpTo(segments, present.Revision()) {
		if change.Revision <= after {
			replayer.replay(change)
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.change(replayer, change); err != nil {
			return err
		}
	}
	w.revision = present.Revision()
	return nil
}

// change replays one change, and yields an event if it alters the result.
func (w *watch) change(replayer *replayer, change fsm.Change) error {
	next, concerned := replayer.next(w.result.Load(), change)
	if err := w.authorize(next); err != nil {
		return err
	}
	if concerned {
		w.unreported.add(causes{expelled: expelledAt(w.query.Path(), change.Expelled)})
	}
	if next.Equal(w.result.Load()) {
		w.advance(newLastResult(next), change.Revision)
		return nil
	}
	return w.emit(Event{Reasons: change.Reasons}, newLastResult(next), change.Revision)
}

// reset yields the current result with Reset set, because changes may have been missed.
func (w *watch) reset() error {
	if w.options.endWhenSlow {
		return ErrSlow
	}
	result, present, news := w.node.watches.take(w.subscriber)
	w.unreported.add(news.causes)
	return w.emit(Event{Reset: true}, result, present.Revision())
}

// resultAt returns the result at an earlier revision, and segments with all changes since. It
// returns false if the history does not reach back that far.
func (w *watch) resultAt(revision uint64) (*tree.Result, []segment, bool) {
	state, segments, known := w.node.applied.since(revision)
	if !known || len(segments) == 0 {
		return w.query.Result(state.Tree), nil, known
	}
	replayer := newReplayer(segments, state.Tree, nil)
	replayer.replayUpTo(revision)
	return w.query.Result(replayer.edit.Tree()), segments, true
}

// replayer replays the writes that can affect one result. For that query, edit is equivalent to the
// tree after the last replayed change. If the query follows links, all writes are replayed, because
// the links' future targets are unknown.
type replayer struct {
	segments []segment
	present  *tree.Tree // the tree after the last change to replay
	all      bool
	matcher  tree.Matcher[struct{}]
	edit     *tree.Edit
}

// newReplayer returns a redo positioned at the start of segments. It replays the writes that can affect
// result, or all writes if result is nil.
func newReplayer(segments []segment, present *tree.Tree, result *tree.Result) *replayer {
	r := &replayer{segments: segments, present: present, edit: segments[0].before.Edit(), all: result == nil || result.Follows()}
	if !r.all {
		r.matcher.Add(result, struct{}{})
	}
	return r
}

// concerns reports whether a write must be replayed.
func (r *replayer) concerns(write tree.Write) bool {
	concerned := r.all
	r.matcher.Concerned(write, func(struct{}) { concerned = true })
	return concerned
}

// replay replays the relevant writes of the next change, and reports whether there were any.
func (r *replayer) replay(change fsm.Change) (concerned bool) {
	for _, write := range change.Writes {
		if r.concerns(write) {
			r.edit.Redo(write)
			concerned = true
		}
	}
	return concerned
}

// replayUpTo replays the changes up to and including revision.
func (r *replayer) replayUpTo(revision uint64) {
	for change := range changesUpTo(r.segments, revision) {
		r.replay(change)
	}
}

// next replays a change. It returns the updated result, and whether the change can affect it. When
// the result first follows a link, next restarts the replay with all writes. For the last change it
// uses the present tree, so that the result retains no old tree.
func (r *replayer) next(result *tree.Result, change fsm.Change) (next *tree.Result, concerned bool) {
	before := r.edit.Tree()
	if change.Revision == r.present.Revision() {
		return result.Next(before, r.present), slices.ContainsFunc(change.Writes, r.concerns)
	}
	concerned = r.replay(change)
	next = result.Next(before, r.edit.Tree())
	if next.Follows() && !r.all {
		*r = *newReplayer(r.segments, r.present, nil)
		r.replayUpTo(change.Revision)
		next = result.Next(before, r.edit.Tree())
	}
	return next, concerned
}

// changesUpTo returns an iterator over the changes up to and including revision.
func changesUpTo(segments []segment, revision uint64) iter.Seq[fsm.Change] {
	return func(yield func(fsm.Change) bool) {
		for _, s := range segments {
			for _, change := range s.changes {
				if change.Revision > revision || !yield(change) {
					return
				}
			}
		}
	}
}
