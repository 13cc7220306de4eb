package raftfsm

import (
	"math"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

// keepsLog reports whether the snapshot that is due leaves the log as it is. See Thresholds.Compaction.
func (s *Snapshotter) keepsLog(state fsm.State) bool {
	entries, bytes := s.Thresholds.at(state, false)
	limit := s.Thresholds.Compaction
	if limit == 0 || s.DiskFull() || state.Bytes-s.bytes < bytes || s.isTurn(state) {
		return false
	}
	if state.Index-s.compactedIndex >= entries || state.Bytes-s.compacted >= limit+state.Staged() {
		return false
	}
	// A restart resets the count of bytes, so the count alone would not limit the log of a node that restarts often.
	return !s.Stores.InheritedEntriesExceed(s.trailingEntries(), limit)
}

// inheritedCompaction estimates compactedIndex at a start. The newest snapshot may have kept the log, and then more
// than the trailing entries precede it.
func (s *Snapshotter) inheritedCompaction() uint64 {
	if s.Thresholds.Compaction == 0 || s.index <= s.trailing {
		return s.index
	}
	first, err := s.Stores.Logs().FirstIndex()
	if err != nil || first == 0 {
		return s.index
	}
	return min(s.index, first-1+s.trailing)
}

// trailingEntries returns how many entries a compaction keeps. Raft counts only entries, so
// Config.TrailingBytes is converted to a count.
func (s *Snapshotter) trailingEntries() uint64 { return s.Stores.Trailing(s.trailing, s.TrailingBytes) }

// snapshot makes Raft take a snapshot, and compact the log unless keepLog is set.
func (s *Snapshotter) snapshot(keepLog bool) error {
	trailing := s.trailingEntries()
	if keepLog {
		// Raft also uses the limit after it has installed a snapshot. Reload accepts every limit.
		defer s.setTrailing(trailing)
		trailing = math.MaxUint64
	}
	if err := s.setTrailing(trailing); err != nil {
		return err
	}
	return s.Raft.Snapshot().Error()
}

func (s *Snapshotter) setTrailing(entries uint64) error {
	return s.Reload(func(config *raft.ReloadableConfig) { config.TrailingLogs = entries })
}
