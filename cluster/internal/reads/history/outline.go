package history

import (
	"context"
	"errors"
	"slices"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A change that is too large to store is replaced by its outline, which has only the paths that it wrote.
// Readers of those paths cannot pass it, and all others skip it. An outline has a file of its own, so that
// a store finds the last one without reading all segments.

const (
	// outlineBytes limits the paths of an outline, and maxOutlineFile follows from it.
	outlineBytes   = 16 << 10
	maxOutlineFile = 2 * outlineBytes
	// outlineFlag is the first byte of an outline's stamp.
	outlineFlag = 2
)

func outlineOf(change fsm.Change) fsm.Change {
	return fsm.Change{Revision: change.Revision, Reasons: change.Reasons, Stamp: change.Stamp, Opaque: true, Writes: tree.Internals.Outline(change.Writes, outlineBytes)}
}

func (c storedChange) isOutline() bool {
	head := c.head()
	return len(head) > 2 && head[2] == outlineFlag
}

// impassable returns the error for a reader that needs the state before c.
func (c storedChange) impassable() error {
	return &CompactedError{Revision: c.revision - 1, Oldest: c.revision}
}

// narrowOutline is like narrow for an outline. The result has no writes.
func (s Scope) narrowOutline(head []byte, writes []tree.EncodedWrite) []byte {
	if !slices.ContainsFunc(writes, func(w tree.EncodedWrite) bool { return slices.ContainsFunc(s, w.Overlaps) }) {
		return nil
	}
	return append(slices.Clone(head), 0)
}

// noteOutline records that the change with the given revision is an outline.
func (s *Store) noteOutline(revision uint64) {
	s.queue.mu.Lock()
	defer s.queue.mu.Unlock()
	s.queue.outlined.Store(max(s.queue.outlined.Load(), revision))
}

// noteOutlines calls noteOutline for the outlines in seg.
func (s *Store) noteOutlines(seg segment) {
	for change := range seg.changes() {
		if change.isOutline() {
			s.noteOutline(change.revision)
		}
	}
}

// findLastOutline notes the last outline in the files. mu must be held.
func (s *Store) findLastOutline() {
	for _, f := range slices.Backward(s.mu.files) {
		if f.last == f.after+1 && f.size <= maxOutlineFile && s.queue.outlined.Load() == 0 {
			if seg, err := f.read(&s.files, nil); err == nil { // Repair reports damage
				s.noteOutlines(seg)
			}
		}
	}
}

// outlined returns the revision of the last outline, or 0. The store knows of one before the node has applied it.
func (r *Reader) outlined() uint64 { return min(r.Reach().Outlined, r.Applied.Tree().Revision()) }

// CheckScope is like [Reader.CheckFloor], and also fails if the last outline is after revision and within
// scope. The recent changes in memory may reach back beyond it, but differently on each node.
func (s *Session) CheckScope(ctx context.Context, revision uint64, scope Scope) error {
	last := s.outlined()
	if err := s.CheckFloor(revision); err != nil || revision >= last {
		return err
	}
	d := s.newDraft(scope)
	defer d.Close()
	p, err := d.read(ctx, last, last-1, last)
	if errors.Is(err, errs.ErrCompacted) || slices.ContainsFunc(p.changes, storedChange.isOutline) {
		return &CompactedError{Revision: revision, Oldest: s.Oldest()}
	}
	return err
}
