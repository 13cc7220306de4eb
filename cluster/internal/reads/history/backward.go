package history

import (
	"cmp"
	"context"
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Step is one change, with trees that are correct within a scope before and after it.
type Step struct {
	// Change may lack its writes.
	fsm.Change
	Before, After *tree.Tree
	// encoded has the writes that Change lacks.
	encoded []tree.EncodedWrite
}

// WrittenPaths returns the paths of the change's writes. It omits those that it cannot decode.
func (s Step) WrittenPaths() (paths []tree.Path) {
	for _, w := range s.Writes {
		paths = append(paths, w.Path)
	}
	for _, encoded := range s.encoded {
		if path, err := encoded.Path(); err == nil {
			paths = append(paths, path)
		}
	}
	return paths
}

// Backward calls yield with the changes within scope from after+1 to revision, newest first, until that
// returns false. It ends with a *CompactedError unless the history reaches back to after.
// Continuing soon after the last step, with another call, costs no more than not having stopped.
func (s *Session) Backward(ctx context.Context, after, revision uint64, scope Scope, yield func(Step) bool) error {
	d := s.newDraft(scope)
	defer d.Close()
	emit := func(step Step) (more bool, err error) {
		if step.Revision <= after {
			return false, nil
		}
		if err = s.CheckFloor(step.Revision - 1); err == nil {
			d.Await(func() { more = yield(step) })
		}
		return more, err
	}
	for revision = min(revision, s.Applied.Tree().Revision()); revision > after; {
		_, recent, _ := s.Applied.Since(revision - 1)
		if len(recent) == 0 {
			d.Close()
			return d.storedSteps(ctx, after, revision, emit)
		}
		segment := recent[0]
		steps, err := d.recentSteps(ctx, segment, revision)
		if err != nil {
			return err
		}
		revision = segment.Before.Revision()
		for _, step := range slices.Backward(steps) {
			if more, err := emit(step); !more {
				return err
			}
		}
	}
	return nil
}

// storedSteps implements Backward for the changes that are not in memory.
func (d *Draft) storedSteps(ctx context.Context, after, revision uint64, emit func(Step) (bool, error)) error {
	if err := d.undoTo(ctx, revision); err != nil {
		return err
	}
	var last Step
	defer func() {
		if last.Revision > 1 {
			d.session.bookmarks.keep(d.session.Account, d.share(last.Before, 0))
		}
	}()
	for w := window(0); revision > after; {
		p, err := d.read(ctx, revision, revision-w.next(revision-after), revision)
		if err != nil {
			return err
		}
		for _, change := range slices.Backward(p.changes) {
			later := d.Tree()
			described, writes, err := change.describe()
			if err := cmp.Or(context.Cause(ctx), err, d.undo(ctx, change)); err != nil {
				return err
			}
			last = Step{Change: described, Before: d.Tree()}
			if more, err := emit(Step{described, last.Before, later, writes}); !more {
				return err
			}
		}
		revision = p.after
	}
	last = Step{}
	return nil
}

// recentSteps returns the changes of a segment in memory that are within the scope, up to revision.
// They stay reserved until the next call.
func (d *Draft) recentSteps(ctx context.Context, segment applied.Segment, revision uint64) (steps []Step, err error) {
	d.Adopt(segment.Before)
	d.memory.Shrink(0)
	var before *tree.Tree
	var bytes int64 // of all trees, which the steps retain
	for change := range applied.ChangesUpTo([]applied.Segment{segment}, revision) {
		if !slices.ContainsFunc(change.Writes, func(w tree.Write) bool { return d.scope.overlaps(w.Path) }) {
			continue
		}
		if before == nil {
			d.start(segment.Before)
			before = d.edit.Tree()
		}
		after := segment.After
		if change.Revision < after.Revision() {
			for _, write := range change.Writes {
				for _, p := range d.scope {
					if narrowed, affects := write.Narrow(p); affects {
						bytes += tree.Internals.RedoMemory(d.edit, narrowed)
						if err := d.memory.Grow(ctx, bytes); err != nil {
							return nil, err
						}
						tree.Internals.Redo(d.edit, narrowed)
					}
				}
			}
			after = d.edit.Tree()
		}
		if after != before {
			steps, before = append(steps, Step{Change: change, Before: before, After: after}), after
		}
	}
	return steps, nil
}
