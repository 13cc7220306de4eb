package history

import (
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/tree"
)

// Draft is a tree that moves through the history, and is correct within a scope. It reserves the
// memory of each write before it applies or undoes that. Close releases the memory.
type Draft struct {
	session *Session
	scope   Scope
	edit    *tree.Edit
	// base is the published tree with which edit shares memory, or noTree. given is the last tree that Tree
	// has returned, which the caller may hold until the next one is replaced too.
	base, given *tree.Tree
	// origin is the shared tree that edit still equals, or nil.
	origin *past
	// recent has the next changes, if Rewind has found them in memory.
	recent []applied.Segment
	// estimate bounds the memory of edit and given beyond base. It counts every write separately, so it is
	// replaced by a measurement whenever it has grown by a quarter since the last one, measured.
	estimate, measured int64
	memory, page       Reservation
}

// past is the items within a scope at an earlier revision.
type past struct {
	tree, base *tree.Tree
	// bytes is the memory of tree beyond base.
	bytes int64
}

func (s *Session) newDraft(scope Scope) *Draft {
	return &Draft{session: s, scope: scope.normal(), memory: s.NewReservation(), page: s.NewReservation()}
}

// Rewind returns a draft in which the items within scope are as they were at revision, which the
// node must have applied. needed, if not nil, narrows the scope for the recent changes; it must
// accept every write that the caller depends on.
func (s *Session) Rewind(ctx context.Context, revision uint64, scope Scope, needed func(tree.Write) bool) (*Draft, error) {
	d := s.newDraft(scope)
	state, recent, known := s.Applied.Since(revision)
	var err error
	switch {
	case !known:
		if err = s.checkNotSkipped(ctx, revision); err == nil {
			err = d.undoTo(ctx, revision)
		}
	case len(recent) == 0:
		d.Adopt(state.Tree)
	default:
		d.Adopt(recent[0].Before)
		d.recent = nearest(recent)
		err = d.redoTo(ctx, revision, needed)
	}
	if err != nil {
		d.Close()
		return nil, err
	}
	return d, nil
}

// redoTo applies the recent changes up to revision.
func (d *Draft) redoTo(ctx context.Context, revision uint64, needed func(tree.Write) bool) error {
	for change := range applied.ChangesUpTo(d.recent, revision) {
		for _, write := range change.Writes {
			if needed == nil || needed(write) {
				if err := d.Redo(ctx, write); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

// Close releases the draft and its memory. It is idempotent, and accepts nil.
func (d *Draft) Close() {
	if d != nil {
		d.memory.Shrink(0)
		d.page.Shrink(0)
		d.edit, d.base, d.given, d.origin, d.recent = nil, nil, nil, nil, nil
	}
}

// Tree returns the draft's tree.
func (d *Draft) Tree() *tree.Tree {
	d.correct()
	d.given = d.edit.Tree()
	return d.given
}

// Extract returns a tree that has only the items within the scope.
func (d *Draft) Extract(revision uint64) *tree.Tree {
	return tree.Internals.Extract(d.Tree(), revision, d.scope...)
}

// Distance estimates the memory of the items within the scope that differ from those in t.
func (d *Draft) Distance(t *tree.Tree) int64 {
	return max(d.scope.memory(d.edit, t), d.scope.memory(t, d.edit))
}

// Await calls consume, which may block for any time while it holds the draft's trees.
func (d *Draft) Await(consume func()) {
	keep(d.session.job, d.base)
	d.session.await(consume)
	d.session.job.Drop(d.base)
}

// keep declares that job keeps base alive.
func keep(job *account.Job, base *tree.Tree) {
	if base != noTree {
		job.Keep(base)
	}
}

// Adopt continues from a published tree, which costs nothing. The memory stays reserved until the
// next write or call of Tree, because the caller may still hold the previous tree.
func (d *Draft) Adopt(t *tree.Tree) {
	d.edit, d.base, d.given, d.origin, d.estimate, d.measured = t.Edit(), t, nil, nil, 0, 0
}

// Redo applies the part of a write that is within the scope.
func (d *Draft) Redo(ctx context.Context, write tree.Write) error {
	for _, p := range d.scope {
		if narrowed, affects := write.Narrow(p); affects {
			if err := d.grow(ctx, tree.Internals.RedoMemory(d.edit, narrowed)); err != nil {
				return err
			}
			tree.Internals.Redo(d.edit, narrowed)
		}
	}
	return nil
}

// undo reverts a change of a page.
func (d *Draft) undo(ctx context.Context, change storedChange) error {
	if change.isOutline() {
		return change.impassable()
	}
	var few [4]tree.EncodedWrite
	writes, _, err := change.split(few[:0])
	for i := len(writes) - 1; i >= 0 && err == nil; i-- {
		if err = d.grow(ctx, tree.Internals.UndoMemory(d.edit, writes[i])); err == nil {
			err = tree.Internals.Undo(d.edit, writes[i], change.revision)
		}
	}
	return err
}

// grow reserves the memory of the next write.
func (d *Draft) grow(ctx context.Context, bytes int64) error {
	d.correct()
	d.origin, d.estimate = nil, d.estimate+bytes
	return d.memory.Grow(ctx, d.estimate)
}

// correct measures the draft if the estimate may be far too high, and releases the surplus.
func (d *Draft) correct() {
	if d.estimate > d.measured+d.measured/4+maxSlack {
		d.measured = d.scope.memory(d.edit, d.base)
		if d.given != nil && d.given != d.base {
			d.measured += min(d.scope.memory(d.given, d.base), d.scope.memory(d.given, d.edit))
		}
		d.estimate = d.measured
	}
	d.memory.Shrink(d.estimate + min(d.estimate/2, maxSlack))
}

// undoTo rebuilds the items at a revision that is not after the recent changes in memory.
func (d *Draft) undoTo(ctx context.Context, revision uint64) (err error) {
	s, key := d.session, d.scope.key()
	defer func() {
		d.page.Shrink(0)
		if gone, ok := errors.AsType[*CompactedError](err); ok {
			gone.Revision = revision
		}
	}()
	retained := s.retained()
	if oldest := s.Applied.OldestTree(); revision >= oldest.Revision() || revision >= retained && d.scope.unchanged(oldest, revision) {
		d.start(oldest)
		return nil
	}
	if revision < retained {
		// The shortcuts below could pass a gap, and serve what the node reports as gone.
		if _, err := d.read(ctx, retained, retained, retained); err != nil {
			return err
		}
	}
	end := func() {}
	// A session that holds memory takes no turn, because the reader ahead may be waiting for that memory.
	if s.reserved <= minSharedBytes && d.nearestTree(key, revision) != revision {
		end = s.rewinding.take(ctx, key)
	}
	defer end()
	from := d.nearestTree(key, revision)
	if from == revision {
		end()
	}
	quiet, err := d.searchForward(ctx, revision, from)
	if err == nil && d.edit == nil {
		err = d.undoFromNearest(ctx, key, quiet)
	}
	if err == nil && d.origin == nil {
		d.adoptShared(d.share(d.Extract(revision), minSharedBytes))
		d.correct()
	}
	return err
}

// adoptShared continues from a rebuilt tree, whose memory the draft must have reserved.
func (d *Draft) adoptShared(p *past) {
	d.edit, d.base, d.given, d.origin, d.estimate, d.measured = p.tree.Edit(), p.base, p.tree, p, p.bytes, p.bytes
}

// start begins with the items of a published tree that are within the scope.
func (d *Draft) start(t *tree.Tree) {
	d.Adopt(t)
	d.edit = tree.Internals.Extract(t, t.Revision(), d.scope...).Edit()
}

// nearestTree returns the lowest revision, from the given one on, for which a tree is in memory.
func (d *Draft) nearestTree(key string, revision uint64) uint64 {
	nearest := d.session.Applied.OldestTree().Revision()
	if p, _ := d.session.trees.find(key, revision); p != nil {
		return min(nearest, p.tree.Revision())
	}
	return nearest
}

// searchForward reads the changes after revision up to the first one within the scope, or up to last.
// It returns a revision at which the items are still the same. It fails before any work if the oldest
// change is gone. If a nearby change has recorded all of the old item, as any change of a leaf has,
// searchForward rebuilds the draft from there, so that the later changes are never read.
func (d *Draft) searchForward(ctx context.Context, revision, last uint64) (quiet uint64, err error) {
	for w := window(0); revision < last; {
		p, err := d.read(ctx, revision+1, revision, revision+w.next(last-revision))
		if err != nil {
			return 0, err
		}
		if p.after < revision && revision < d.session.Applied.State().Restored() { // skipped by a restore, so the revision can only be another cluster's
			return 0, &CompactedError{Oldest: p.last + 1}
		}
		if len(p.changes) == 0 {
			revision = p.last
			continue
		}
		if i := slices.IndexFunc(p.changes, d.replacedBy); i >= 0 {
			d.Adopt(noTree)
			err = d.undoAll(ctx, p.changes[:i+1])
		}
		return p.changes[0].revision - 1, err
	}
	return revision, nil
}

// replacedBy reports whether undoing a change of a page gives the same items in any draft.
func (d *Draft) replacedBy(change storedChange) bool {
	var few [4]tree.EncodedWrite
	writes, _, _ := change.split(few[:0])
	return len(d.scope) == 1 && slices.ContainsFunc(writes, func(w tree.EncodedWrite) bool { return w.Replaces(d.scope[0]) })
}

// A rebuilt tree helps only the readers of earlier revisions. A long rewind therefore also shares the tree at
// the end of its revision's block of checkpointRevisions, which is a power of two.
const checkpointRevisions = 512

// undoFromNearest undoes the changes between revision and the nearest later tree in memory.
func (d *Draft) undoFromNearest(ctx context.Context, key string, revision uint64) error {
	d.page.Shrink(0)
	p, err := d.session.trees.claim(ctx, key, revision, &d.memory)
	at := uint64(0)
	if p != nil {
		d.adoptShared(p)
		at = p.tree.Revision()
	} else {
		d.start(d.session.Applied.OldestTree())
		at = d.base.Revision()
	}
	if err != nil {
		return err
	}
	if checkpoint := revision | (checkpointRevisions - 1); at > checkpoint+checkpointRevisions {
		if at, err = d.undoRange(ctx, checkpoint, at); err != nil {
			return err
		}
		if at > revision && d.estimate >= minSharedBytes {
			d.share(tree.Internals.Extract(d.edit.Tree(), at, d.scope...), minSharedBytes)
		}
	}
	_, err = d.undoRange(ctx, revision, at)
	return err
}

// undoRange undoes the changes from revision+1 to at. It reaches an earlier revision if that one was skipped.
func (d *Draft) undoRange(ctx context.Context, revision, at uint64) (reached uint64, err error) {
	for at > revision && err == nil {
		var p page
		if p, err = d.read(ctx, at, revision, at); err == nil {
			at, err = p.after, d.undoAll(ctx, p.changes)
		}
	}
	return at, err
}

func (d *Draft) undoAll(ctx context.Context, changes []storedChange) (err error) {
	for i := len(changes) - 1; i >= 0 && err == nil; i-- {
		err = d.undo(ctx, changes[i])
	}
	return err
}

// share offers a tree of the draft to other readers, if it has at least the given memory of its own.
func (d *Draft) share(t *tree.Tree, least int64) *past {
	p := &past{tree: t, base: d.base}
	if d.scope.memory(t, noTree) < minSharedBytes {
		p.base = noTree // a few items must not keep a whole tree alive
	}
	if p.bytes = d.scope.memory(t, p.base); p.bytes >= least {
		d.session.trees.add(d.scope.key(), 0, t.Revision(), p.bytes, p)
	}
	return p
}
