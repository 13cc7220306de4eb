package history

import (
	"context"
	"fmt"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// A restore skips revisions. The one just before the restore stands for the tree that it replaced, so that
// a revert can undo it. The others can only be revisions of another cluster, and are never served. If the
// restore is the cluster's first change, as after a recovery, no earlier revision is served, including 0: the
// replaced tree is then empty, but the cluster that the caller means was not.

// checkNotSkipped returns a *CompactedError for a revision that this cluster never had. It judges by the
// next change alone, because the history before revision may be gone.
func (s *Session) checkNotSkipped(ctx context.Context, revision uint64) error {
	if revision >= s.Applied.State().Restored() {
		return nil
	}
	memory := s.NewReservation()
	defer memory.Shrink(0)
	seg, err := s.sharedSegment(ctx, revision+1, &memory)
	if err == nil && len(seg.body) == 0 {
		if seg.after < revision || revision == 0 {
			return skippedError(revision, seg.last+1)
		}
		seg, err = s.sharedSegment(ctx, seg.last+1, &memory)
	}
	if err != nil {
		return err
	}
	for next := range seg.changes() {
		if next.revision > revision {
			first, err := next.isFirstRestore()
			if first {
				return skippedError(revision, next.revision)
			}
			return err
		}
	}
	return nil
}

// firstRestore returns the revision of the restore with which the cluster began, or 0 if the files show
// none. The first file then has no changes, and stands for all earlier revisions. mu must be held.
func (s *Store) firstRestore() uint64 {
	if files := s.mu.files; len(files) > 0 && files[0].after == 0 && files[0].size == int64(headerBytes+checksumBytes) {
		return files[0].last + 1
	}
	return 0
}

// skippedError returns the error for a revision that the given restore has skipped.
func skippedError(revision, restore uint64) error {
	return fmt.Errorf("this cluster never had that revision, because a recovery or restore skipped it: %w", &CompactedError{Revision: revision, Oldest: restore})
}

// isFirstRestore reports whether c is a restore, and the cluster's first change.
func (c storedChange) isFirstRestore() (bool, error) {
	change, err := c.summary()
	if err != nil || !change.Reasons.Has(fsm.ReasonRestore) {
		return false, err
	}
	var few [4]tree.EncodedWrite
	writes, _, err := c.split(few[:0])
	return len(writes) > 0 && writes[0].IsFirst(c.revision), err
}
