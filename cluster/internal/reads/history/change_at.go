package history

import (
	"context"

	"example.com/gstate/fsm"
)

// ChangeAt returns the change that created revision, which may lack its writes. It reads one segment. The error
// matches ErrCompacted if the history has no such change.
func (s *Session) ChangeAt(ctx context.Context, revision uint64) (fsm.Change, error) {
	missing := &CompactedError{Revision: revision, Oldest: s.Oldest()}
	if revision == 0 {
		return fsm.Change{}, missing
	}
	if err := s.CheckFloor(revision - 1); err != nil {
		return fsm.Change{}, err
	}
	if _, recent, _ := s.Applied.Since(revision - 1); len(recent) > 0 {
		for change := range recent[0].Changes() {
			if change.Revision == revision {
				return *change, nil
			}
		}
	}
	memory := s.NewReservation()
	defer memory.Shrink(0)
	seg, err := s.sharedSegment(ctx, revision, &memory)
	if err != nil {
		return fsm.Change{}, err
	}
	for stored := range seg.changes() {
		if change, err := stored.summary(); err != nil || change.Revision == revision {
			return change, err
		}
	}
	return fsm.Change{}, missing
}
