package history

import (
	"context"
	"fmt"

	"example.com/gstate/fsm"
)

// timeSearch is a binary search for the revision that was current at a time.
type timeSearch struct {
	at int64
	// The revision is from low to high, and high has been current since the given time.
	low, high uint64
	since     int64
	// next is the revision of the change after high, or 0. Only a restore or a large revert makes it exceed high+1.
	next uint64
}

// visit narrows the search by a change that follows the revision before. It reports whether to visit the next.
func (t *timeSearch) visit(before uint64, change fsm.Change) bool {
	if change.Time <= t.at {
		t.low = max(t.low, change.Revision)
	} else if before < t.high {
		t.high, t.since, t.next = before, change.Previous, change.Revision
	}
	return change.Time <= t.at
}

// RevisionAt returns the last revision whose time is not after at, in the unit of fsm.Stamp. It reads a
// logarithmic number of segments. The error matches ErrCompacted if the history has no times that far back.
func (s *Session) RevisionAt(ctx context.Context, at int64) (uint64, error) {
	state := s.Applied.State()
	search := timeSearch{at: max(at, 0), low: s.retained(), high: state.Tree.Revision(), since: state.Time}
	for search.since > search.at && search.low < search.high {
		if err := s.visitSegment(ctx, &search, search.high-(search.high-search.low)/2); err != nil {
			return 0, err
		}
	}
	// A cluster that begins with a restore replaces another, whose tree was not empty at that time.
	if search.high == 0 && search.next > 1 ||
		search.high > 0 && (search.since > search.at || search.since == 0) || search.high < search.low {
		return 0, fmt.Errorf("the history has no times that far back: %w", &CompactedError{Revision: max(search.low, 1) - 1, Oldest: search.low})
	}
	return search.high, nil
}

// visitSegment visits the changes of the segment that has revision.
func (s *Session) visitSegment(ctx context.Context, search *timeSearch, revision uint64) error {
	if _, recent, _ := s.Applied.Since(revision - 1); len(recent) > 0 {
		before := recent[0].Before.Revision()
		for change := range recent[0].Changes() {
			if !search.visit(before, *change) {
				break
			}
			before = change.Revision
		}
		return nil
	}
	memory := s.NewReservation()
	defer memory.Shrink(0)
	seg, err := s.sharedSegment(ctx, revision, &memory)
	if err != nil {
		return err
	}
	before := seg.after
	if len(seg.body) == 0 { // the change that skipped these revisions comes next
		if seg, err = s.sharedSegment(ctx, seg.last+1, &memory); err != nil {
			return err
		}
	}
	for stored := range seg.changes() {
		change, err := stored.summary()
		if err != nil || !search.visit(before, change) {
			return err
		}
		before = change.Revision
	}
	return nil
}
