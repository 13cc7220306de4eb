package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotCheck is how often the snapshot thresholds are checked.
const snapshotCheck = time.Second

// snapshotter takes a snapshot when the log since the last one exceeds a threshold of entries,
// bytes or age. Raft's own trigger considers only the number of entries.
type snapshotter struct {
	node *Node
	// index, bytes and at describe the last snapshot.
	index, bytes uint64
	at           time.Time
	// trailing is the most entries to keep in the log after a snapshot, however small they are.
	trailing uint64
	// retryAt is the earliest time to retry a failed snapshot.
	retryAt time.Time
}

// run checks the thresholds until ctx is done.
func (s *snapshotter) run(ctx context.Context) {
	s.at, s.trailing = time.Now(), s.node.raft.ReloadableConfig().TrailingLogs
	ticker := time.NewTicker(snapshotCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if s.due() {
				s.node.stores.WithSnapshotLock(s.take)
			}
		case <-ctx.Done():
			return
		}
	}
}

// due reports whether a threshold is reached, or the newest snapshot is damaged or missing. A
// snapshot installed from the leader counts like a local one.
func (s *snapshotter) due() bool {
	state := s.node.applied.State()
	if state.Bytes < s.bytes {
		s.bytes, s.at = 0, time.Now()
	}
	s.index = max(s.index, s.node.stores.SnapshotIndex())
	switch {
	case state.Err != nil || s.node.disk.Err() != nil || time.Now().Before(s.retryAt):
		return false
	case s.node.stores.SnapshotMissing():
		return true
	case state.Index <= s.index:
		return false
	}
	cfg := s.node.cfg
	return state.Index-s.index >= cfg.SnapshotEntries ||
		// Staged parts of a restore are temporary, so they do not count toward the threshold.
		state.Bytes-s.bytes >= cfg.SnapshotBytes+state.Staged() ||
		time.Since(s.at) >= cfg.SnapshotAge
}

// take takes a snapshot. After a failure it backs off, so that retries use at most a tenth of the
// time. The only cost of the delay is a longer log.
func (s *snapshotter) take() {
	state, began := s.node.applied.State(), time.Now()
	err := s.boundLog()
	if err == nil {
		err = s.node.raft.Snapshot().Error()
	}
	switch {
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown):
		return
	case err != nil:
		s.retryAt = began.Add(10 * time.Since(began))
		s.node.log.Error("failed to take snapshot", "entry", state.Index, "error", err)
		return
	}
	s.index, s.bytes, s.at = state.Index, state.Bytes, began
	s.node.log.Info("snapshot taken", "entry", state.Index, "revision", state.Tree.Revision(), "took", time.Since(began))
}

// boundLog sets Raft's TrailingLogs for the next snapshot. Raft counts only entries, so
// Config.TrailingBytes is converted to a count.
func (s *snapshotter) boundLog() error {
	engine := s.node.raft.ReloadableConfig()
	engine.TrailingLogs = s.node.stores.Trailing(s.trailing, s.node.cfg.TrailingBytes)
	return s.node.raft.ReloadConfig(engine)
}
