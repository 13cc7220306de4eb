package watch

import (
	"slices"

	"example.com/gstate/cluster/internal/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Replayer replays the writes that can affect one result. For that query, edit is equivalent to the
// tree after the last replayed change. If the query follows links, all writes are replayed, because
// the links' future targets are unknown.
type Replayer struct {
	segments []applied.Segment
	current  *tree.Tree // the tree after the last change to replay
	all      bool
	matcher  tree.Matcher[struct{}]
	edit     *tree.Edit
}

// NewReplayer returns a replayer positioned at the start of segments. It replays the writes that can affect
// result, or all writes if result is nil.
func NewReplayer(segments []applied.Segment, current *tree.Tree, result *tree.Result) *Replayer {
	r := &Replayer{segments: segments, current: current, edit: segments[0].Before.Edit(), all: result == nil || result.Follows()}
	if !r.all {
		r.matcher.Add(result, struct{}{})
	}
	return r
}

// concerns reports whether a write must be replayed.
func (r *Replayer) concerns(write tree.Write) bool {
	concerned := r.all
	r.matcher.Concerned(write, func(struct{}) { concerned = true })
	return concerned
}

// Replay replays the relevant writes of the next change, and reports whether there were any.
func (r *Replayer) Replay(change fsm.Change) (concerned bool) {
	for _, write := range change.Writes {
		if r.concerns(write) {
			r.edit.Redo(write)
			concerned = true
		}
	}
	return concerned
}

// replayUpTo replays the changes up to and including revision.
func (r *Replayer) replayUpTo(revision uint64) {
	for change := range applied.ChangesUpTo(r.segments, revision) {
		r.Replay(change)
	}
}

// Next replays a change. It returns the updated result, and whether the change can affect it. When
// the result first follows a link, Next restarts the replay with all writes. For the last change it
// uses the current tree, so that the result retains no old tree.
func (r *Replayer) Next(result *tree.Result, change fsm.Change) (next *tree.Result, concerned bool) {
	before := r.edit.Tree()
	if change.Revision == r.current.Revision() {
		return result.Next(before, r.current), slices.ContainsFunc(change.Writes, r.concerns)
	}
	concerned = r.Replay(change)
	next = result.Next(before, r.edit.Tree())
	if next.Follows() && !r.all {
		*r = *NewReplayer(r.segments, r.current, nil)
		r.replayUpTo(change.Revision)
		next = result.Next(before, r.edit.Tree())
	}
	return next, concerned
}

// TreeAt returns the tree at an earlier revision, which segments must cover.
func TreeAt(segments []applied.Segment, revision uint64) *tree.Tree {
	r := NewReplayer(segments, nil, nil)
	r.replayUpTo(revision)
	return r.edit.Tree()
}
