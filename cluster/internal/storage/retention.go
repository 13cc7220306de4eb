package storage

import (
	"math"
	"sync"
)

// LogStart is the position of a reader that may need any entry that the log still has.
const LogStart uint64 = math.MaxUint64

// minRetainedBytes is how much log may be retained beyond twice the size of the snapshot. A reader that
// needs more is served faster by a new snapshot.
const minRetainedBytes = 8 << 20

// retention keeps compaction from deleting the entries that a member or mirror needs next. Otherwise
// a snapshot that takes longer to send than the trailing log lasts would be followed by another, forever.
// Raft's TrailingLogs cannot do that: it counts from the end of the log, which moves while a snapshot is taken.
type retention struct {
	stored *logStore
	// hasSpace reports whether the disk can spare the given bytes.
	hasSpace func(bytes uint64) bool

	mu      sync.Mutex
	readers []func() []uint64
}

// RetainFor registers readers of the log. Each compaction calls positions for the first entry that each
// reader needs, and keeps the log from there on, within limits of size and disk space. positions must not block.
func (s *Stores) RetainFor(positions func() []uint64) {
	r := &s.log.retention
	r.mu.Lock()
	defer r.mu.Unlock()
	r.readers = append(r.readers, positions)
}

// firstKept returns the first entry that remains after a compaction of the entries first to last.
func (r *retention) firstKept(first, last, snapshotBytes uint64) uint64 {
	r.mu.Lock()
	readers := r.readers
	r.mu.Unlock()
	kept, limit := last+1, minRetainedBytes+2*snapshotBytes
	for _, positions := range readers {
		for _, index := range positions() {
			if index == LogStart {
				index = first
			}
			// A member needs the last entry that it has, because Raft reads its term.
			if first <= index+1 && index < kept && r.stored.bytesBetween(index, last) <= limit && r.hasSpace(limit) {
				kept = index
			}
		}
	}
	return kept
}

// DeleteRange implements raft.LogStore. Retention applies only to compaction. A range that reaches
// the end of the log conflicts with the leader's log, and is always deleted.
func (s *snapshotLog) DeleteRange(first, last uint64) error {
	end, err := s.LogStore.LastIndex()
	if err != nil {
		return err
	}
	if last < end {
		kept := s.retention.firstKept(first, last, uint64(s.lastSnapshot.Load().Bytes))
		// A member may get this snapshot later. Raft reads the term of its last entry from the log
		// if there is a newer snapshot by the end of the transfer.
		if last == s.newest() {
			kept = min(kept, last)
		}
		if kept <= first {
			return nil
		}
		last = kept - 1
	}
	return s.LogStore.DeleteRange(first, last)
}
