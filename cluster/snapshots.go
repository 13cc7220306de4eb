package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// snapshotCheck is how often the thresholds are looked at.
const snapshotCheck = time.Second

// snapshotter takes a snapshot when the log since the last one has become long,
// large or old. The engine itself looks at the number of entries alone.
type snapshotter struct {
	node *Node
	// index, bytes and at are those of the last snapshot.
	index, bytes uint64
	at           time.Time
	// trailing is how many entries may stay behind one, however small.
	trailing uint64
	// again is when the next may be tried after one has failed.
	again time.Time
}

// run looks at the thresholds until ctx ends.
func (s *snapshotter) run(ctx context.Context) {
	s.at, s.trailing = time.Now(), s.node.raft.ReloadableConfig().TrailingLogs
	ticker := time.NewTicker(snapshotCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if alone := &s.node.stores.covered.alone; s.due() && alone.TryLock() {
				s.take()
				alone.Unlock()
			}
		case <-ctx.Done():
			return
		}
	}
}

// due reports whether a threshold is reached, or the last snapshot is missed. One that came
// from the leader in the meantime counts as one of ours.
func (s *snapshotter) due() bool {
	state := s.node.progress.now()
	if state.Bytes < s.bytes {
		s.bytes, s.at = 0, time.Now()
	}
	s.index = max(s.index, s.node.stores.covered.newest())
	switch {
	case state.Err != nil || s.node.room.refusal() != nil || time.Now().Before(s.again):
		return false
	case s.node.stores.checked.missed.Load():
		return true
	case state.Index <= s.index:
		return false
	}
	cfg := s.node.cfg
	return state.Index-s.index >= cfg.SnapshotEntries ||
		// The parts of a restore are gone at its end: a snapshot would write them for nothing.
		state.Bytes-s.bytes >= cfg.SnapshotBytes+state.Staged() ||
		time.Since(s.at) >= cfg.SnapshotAge
}

// take makes a snapshot. When it fails it is tried again, for a tenth of the time at most:
// the log only grows meanwhile.
func (s *snapshotter) take() {
	state, began := s.node.progress.now(), time.Now()
	err := s.boundLog()
	if err == nil {
		err = s.node.raft.Snapshot().Error()
	}
	switch {
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown):
		return
	case err != nil:
		s.again = began.Add(10 * time.Since(began))
		s.node.log.Error("failed to take snapshot", "entry", state.Index, "error", err)
		return
	}
	s.index, s.bytes, s.at = state.Index, state.Bytes, began
	s.node.log.Info("snapshot taken", "entry", state.Index, "revision", state.Tree.Revision(), "took", time.Since(began))
}

// boundLog tells the engine, which counts entries alone, how many of them may
// stay behind the next snapshot.
func (s *snapshotter) boundLog() error {
	engine := s.node.raft.ReloadableConfig()
	engine.TrailingLogs = s.node.stores.stored.trailing(s.trailing, s.node.cfg.TrailingBytes)
	return s.node.raft.ReloadConfig(engine)
}
