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
	_, present, news := w.node.hub.take(w.reader)
	after := max(w.revision, news.quiet)
	_, segments, known := w.node.progress.since(after)
	if !known {
		w.untold.add(news.causes)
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
	redo := newRedo(segments, present, w.result.Load())
	for change := range changesUpTo(segments, present.Revision()) {
		if change.Revision <= after {
			redo.make(change)
			continue
		}
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if err := w.change(redo, change); err != nil {
			return err
		}
	}
	w.revision = present.Revision()
	return nil
}

// change replays one change, and yields an event if it alters the result.
func (w *watch) change(redo *redo, change fsm.Change) error {
	next, concerned := redo.next(w.result.Load(), change)
	if err := w.admit(next); err != nil {
		return err
	}
	if concerned {
		w.untold.add(causes{expelled: expelledAt(w.query.Path(), change.Expelled)})
	}
	if next.Equal(w.result.Load()) {
		w.pass(newShown(next), change.Revision)
		return nil
	}
	return w.tell(Event{Reasons: change.Reasons}, newShown(next), change.Revision)
}

// reset yields the current result with Reset set, because changes may have been missed.
func (w *watch) reset() error {
	if w.options.endWhenSlow {
		return ErrSlow
	}
	result, present, news := w.node.hub.take(w.reader)
	w.untold.add(news.causes)
	return w.tell(Event{Reset: true}, result, present.Revision())
}

// resultAt returns the result at an earlier revision, and segments with all changes since. It
// returns false if the history does not reach back that far.
func (w *watch) resultAt(revision uint64) (*tree.Result, []segment, bool) {
	state, segments, known := w.node.progress.since(revision)
	if !known || len(segments) == 0 {
		return w.query.Result(state.Tree), nil, known
	}
	redo := newRedo(segments, state.Tree, nil)
	redo.makeAll(revision)
	return w.query.Result(redo.edit.Tree()), segments, true
}

// redo replays the writes that can affect one result. For that query, edit is equivalent to the
// tree after the last replayed change. If the query follows links, all writes are replayed, because
// the links' future targets are unknown.
type redo struct {
	segments []segment
	present  *tree.Tree // the tree after the last change to replay
	all      bool
	matcher  tree.Matcher[struct{}]
	edit     *tree.Edit
}

// newRedo returns a redo positioned at the start of segments. It replays the writes that can affect
// result, or all writes if result is nil.
func newRedo(segments []segment, present *tree.Tree, result *tree.Result) *redo {
	r := &redo{segments: segments, present: present, edit: segments[0].before.Edit(), all: result == nil || result.Follows()}
	if !r.all {
		r.matcher.Add(result, struct{}{})
	}
	return r
}

// concerns reports whether a write must be replayed.
func (r *redo) concerns(write tree.Write) bool {
	concerned := r.all
	r.matcher.Concerned(write, func(struct{}) { concerned = true })
	return concerned
}

// make replays the relevant writes of the next change, and reports whether there were any.
func (r *redo) make(change fsm.Change) (concerned bool) {
	for _, write := range change.Writes {
		if r.concerns(write) {
			r.edit.Redo(write)
			concerned = true
		}
	}
	return concerned
}

// makeAll replays the changes up to and including revision.
func (r *redo) makeAll(revision uint64) {
	for change := range changesUpTo(r.segments, revision) {
		r.make(change)
	}
}

// next replays a change. It returns the updated result, and whether the change can affect it. When
// the result first follows a link, next restarts the replay with all writes. For the last change it
// uses the present tree, so that the result retains no old tree.
func (r *redo) next(result *tree.Result, change fsm.Change) (next *tree.Result, concerned bool) {
	before := r.edit.Tree()
	if change.Revision == r.present.Revision() {
		return result.Next(before, r.present), slices.ContainsFunc(change.Writes, r.concerns)
	}
	concerned = r.make(change)
	next = result.Next(before, r.edit.Tree())
	if next.Follows() && !r.all {
		*r = *newRedo(r.segments, r.present, nil)
		r.makeAll(change.Revision)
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
