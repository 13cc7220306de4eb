package history

import (
	"math"
	"time"

	"example.com/gstate/fsm"
)

// HoldFactor is how far cursors may extend the history beyond Options.Bytes. The product is
// the hard limit.
const HoldFactor = 4

// trim drops the history that is beyond its limits or was compacted, and writes what is left in memory. mu must be held.
func (s *Store) trim() {
	// Until the node has replayed its log, the state may lack cursors, so only the hard limits apply.
	behind := s.opt.Applied.IsBehind()
	state := s.opt.Applied.State()
	var cursors []fsm.Cursor
	if behind {
		cursors = state.Cursors()
	} else {
		cursors = s.mu.stopped.holding(state, s.opt.Ages, s.opt.Log, s.madeBy)
	}
	s.dropUpTo(min(max(s.opt.Applied.Floor(), s.mu.floor), s.mu.open.last))
	if s.mu.open.last > s.mu.open.after && s.sealDue() {
		s.seal()
	}
	for shortage := s.opt.Shortage(); len(s.mu.files) > 0; {
		// The file of the revisions before a first restore goes together with the restore. Otherwise
		// the last of those revisions would be reported as the oldest, although it is never served.
		count := 1
		if s.firstRestore() > 0 {
			count = 2
		}
		if len(s.mu.files) < count {
			break
		}
		oldest := s.mu.files[count-1]
		forced := shortage > 0 || s.mu.bytes > HoldFactor*s.opt.Bytes
		expired := !behind && (s.mu.bytes > s.opt.Bytes || oldest.age() > s.opt.Age)
		if !forced && (!expired || oldest.last > slowest(cursors, s.mu.floor)) {
			break
		}
		s.mu.floor, s.mu.dropped = oldest.last, append(s.mu.dropped, oldest.span)
		for range count {
			shortage -= s.mu.files[0].space()
			s.remove(0)
		}
	}
	s.writeUnwritten()
	s.filters.fit()
	if !behind {
		s.reportOverruns(cursors, state.Compacted())
		s.mu.dropped = expireRecent(s.opt.Applied, s.mu.dropped, s.opt.Age, slowest(cursors, s.opt.Applied.Floor()))
	}
	s.mu.held = s.heldBytes(cursors)
}

// madeBy returns the latest time at which the change with this revision can have been made, or the zero time if no
// member has that change any more. mu must be held.
func (s *Store) madeBy(revision uint64) time.Time {
	i := s.search(revision)
	switch {
	case revision <= s.mu.givenUp:
		return time.Time{}
	case revision <= s.mu.floor || i == len(s.mu.files):
		return madeBy(s.mu.dropped, revision)
	}
	return time.UnixMilli(s.mu.files[i].at)
}

// makeSpace drops the oldest files until a large segment fits on the disk, and otherwise gives that segment up.
// trim would drop as much afterwards, but meanwhile a full disk could fail a write of the log, which stops the node.
func (s *Store) makeSpace(seg span, size int64) bool {
	if size <= segmentBytes || s.opt.ShortageFor == nil {
		return true
	}
	// The disk is measured once, because some file systems report the space of a removed file only seconds later.
	for shortage := s.opt.ShortageFor(size); shortage > 0; {
		if len(s.mu.files) == 0 || s.mu.files[0].last > seg.after {
			s.opt.Log.Warn("the disk has no space for a change, so the history now begins after it", "revision", seg.last, "bytes", size)
			s.mu.floor = max(s.mu.floor, seg.last)
			return false
		}
		s.mu.floor, shortage = max(s.mu.floor, s.mu.files[0].last), shortage-s.mu.files[0].space()
		s.remove(0)
	}
	return true
}

// slowest returns the lowest revision of the cursors. One below floor has lost its changes already,
// and holds nothing.
func slowest(cursors []fsm.Cursor, floor uint64) uint64 {
	revision := uint64(math.MaxUint64)
	for _, cursor := range cursors {
		if cursor.Revision >= floor {
			revision = min(revision, cursor.Revision)
		}
	}
	return revision
}

// reportOverruns reports the cursors that the floor has passed since the last call. A compaction is no
// overrun: it usually passes the cursor of an idle consumer, which misses nothing.
func (s *Store) reportOverruns(cursors []fsm.Cursor, compacted uint64) {
	oldFloor := max(s.mu.reportedFloor, compacted)
	s.mu.reportedFloor = s.mu.floor
	for _, cursor := range cursors {
		if oldFloor <= cursor.Revision && cursor.Revision < s.mu.floor && !s.mayBeAbandoned(cursor) {
			s.mu.overruns++
			s.opt.Log.Error("the history no longer reaches back to a cursor; its consumer will get a reset",
				"cursor", cursor.Path.String(), "revision", cursor.Revision, "oldest", s.mu.floor, "limit_bytes", HoldFactor*s.opt.Bytes)
		}
	}
}

// mayBeAbandoned reports whether cursor is that of a stopped reaction whose changes no member had. After each restart, a
// node finds again that the changes of an abandoned reaction are gone, which is no overrun. mu must be held.
func (s *Store) mayBeAbandoned(cursor fsm.Cursor) bool {
	_, stopped := s.mu.stopped[cursor.Path.String()]
	return stopped && cursor.Revision < s.mu.givenUp
}

// dropUpTo removes exactly the changes up to and including revision. mu must be held.
func (s *Store) dropUpTo(revision uint64) {
	s.mu.floor = max(s.mu.floor, revision)
	if s.mu.open.after < revision {
		s.seal()
	}
	for len(s.mu.files) > 0 && s.mu.files[0].last <= revision {
		s.remove(0)
	}
	if len(s.mu.files) > 0 && s.mu.files[0].after < revision {
		s.narrow(0, revision, math.MaxUint64, true) // trim comes here again
	}
}

// giveUp records that no member has the change with this revision, which makes the older ones useless.
func (s *Store) giveUp(revision uint64) {
	s.mu.Lock()
	defer s.unlock()
	s.mu.givenUp = max(s.mu.givenUp, revision)
	s.dropUpTo(revision)
	s.trim()
}

// heldBytes returns the size of the files after the slowest cursor. mu must be held.
func (s *Store) heldBytes(cursors []fsm.Cursor) (bytes int64) {
	revision := slowest(cursors, s.mu.floor)
	for i := len(s.mu.files) - 1; i >= 0 && s.mu.files[i].last > revision; i-- {
		bytes += s.mu.files[i].space()
	}
	return bytes
}
