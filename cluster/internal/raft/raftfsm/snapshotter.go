package raftfsm

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
	"example.com/gstate/internal/logpace"
)

// SnapshotCheck is how often the snapshot thresholds are checked.
const SnapshotCheck = time.Second

// maxRetryPause limits the pause after a failed snapshot, because the log grows meanwhile.
const maxRetryPause = 30 * time.Second

// minRemoved keeps the locks of a small state from causing a snapshot at every check of a full disk.
const minRemoved = 1 << 20

// Raft is the part of *raft.Raft that a Snapshotter uses.
type Raft interface {
	Snapshot() raft.SnapshotFuture
	ReloadableConfig() raft.ReloadableConfig
}

// SnapshotterOptions configures a Snapshotter. TrailingBytes and SnapshotAge are those of cluster.Config.
type SnapshotterOptions struct {
	Thresholds    Thresholds
	TrailingBytes uint64
	SnapshotAge   time.Duration
	Raft          Raft
	Applied       *applied.Publisher
	Stores        *storage.Stores
	// Reload is raftstate.Ref.Reload.
	Reload func(change func(*raft.ReloadableConfig)) error
	// CheckDisk returns the reason that this node cannot store entries, or nil.
	CheckDisk func() error
	// AheadOfRaft, if not nil, is FSM.AheadOfRaft.
	AheadOfRaft func() bool
	// DiskFull reports that the disk is so full that producers are stopped.
	DiskFull func() bool
	// Place returns the member's place, by which its snapshots are staggered. If it is nil, they are not.
	Place func() Place
	Log   hclog.Logger
}

// Snapshotter takes a snapshot when the log exceeds a threshold of entries, bytes or age; see DESIGN.md.
// Raft's own trigger considers only the number of entries.
type Snapshotter struct {
	SnapshotterOptions
	// index, bytes and at describe the last snapshot.
	index, bytes uint64
	at           time.Time
	// compacted and compactedIndex are fsm.State.Bytes and Index at the last snapshot that compacted the log.
	compacted, compactedIndex uint64
	// keptLog says whether the last snapshot left the log as it was. TakeFinal reads it, possibly before Run has returned.
	keptLog atomic.Bool
	// requested says that an Eraser needs a snapshot, although no threshold is reached.
	requested atomic.Bool
	// peak is the largest size of the state since the last snapshot.
	peak int64
	// trailing is the most entries to keep in the log after a compaction, however small they are.
	trailing uint64
	// retryAt is the earliest time to retry a failed snapshot.
	retryAt time.Time
	// pause doubles with each failed snapshot, and is 0 after a successful one.
	pause    time.Duration
	failures logpace.Pacer
	stagger  stagger
}

// NewSnapshotter returns a snapshotter.
func NewSnapshotter(opt SnapshotterOptions) *Snapshotter {
	s := &Snapshotter{SnapshotterOptions: opt, index: opt.Stores.SnapshotIndex(), at: time.Now(), trailing: opt.Raft.ReloadableConfig().TrailingLogs}
	s.compactedIndex = s.inheritedCompaction()
	return s
}

// Run checks the thresholds until ctx is done. It has its own ticker, because with
// lifecycle.AwaitTick all members would take their snapshots at the same moment.
func (s *Snapshotter) Run(ctx context.Context) {
	ticker := time.NewTicker(SnapshotCheck)
	defer ticker.Stop()
	for {
		select {
		case <-ticker.C:
			if s.due() {
				s.Stores.WithSnapshotLock(s.take)
			} else if s.requested.Load() && s.possible(s.Applied.State()) {
				s.Stores.WithSnapshotLock(func() { s.takeKeeping(!s.DiskFull()) })
			}
		case <-s.awaitOrigin():
		case <-ctx.Done():
			return
		}
	}
}

// due reports whether a threshold or the member's turn is reached, or the newest snapshot is damaged or missing. A
// snapshot installed from the leader counts like a local one.
func (s *Snapshotter) due() bool {
	state := s.Applied.State()
	if state.Bytes < s.bytes {
		s.bytes, s.compacted, s.at = 0, 0, time.Now()
	}
	if installed := s.Stores.SnapshotIndex(); installed > s.index {
		s.index, s.compactedIndex = installed, installed
		s.stagger = stagger{} // the member now has the leader's phase
	}
	s.trackOrigin(state)
	s.peak = max(s.peak, state.Memory())
	switch {
	case !s.possible(state):
		return false
	case s.Stores.SnapshotMissing():
		return true
	case state.Index <= s.index:
		return false
	case s.peak >= 2*state.Memory()+minRemoved && s.DiskFull():
		return true // removed items take disk space until a snapshot replaces an older one
	}
	full, from := s.DiskFull(), s.bytes
	if full {
		from = s.compacted
	}
	entries, bytes := s.Thresholds.at(state, full)
	return state.Index-s.compactedIndex >= entries ||
		// Staged parts of a restore are temporary, so they do not count toward the threshold.
		state.Bytes-from >= bytes+state.Staged() ||
		time.Since(s.at) >= s.SnapshotAge ||
		s.turnDue(state)
}

// possible reports whether a snapshot of state may be attempted now.
func (s *Snapshotter) possible(state fsm.State) bool {
	if state.Err != nil || s.CheckDisk() != nil || time.Now().Before(s.retryAt) {
		return false
	}
	return s.AheadOfRaft == nil || !s.AheadOfRaft()
}

// take takes the snapshot that is due.
func (s *Snapshotter) take() { s.takeKeeping(s.keepsLog(s.Applied.State())) }

// takeKeeping takes a snapshot, and compacts the log unless keepLog is set. After a failure it backs off, so that retries
// become rarer and use at most a tenth of the time. The only cost of the delay is a longer log.
func (s *Snapshotter) takeKeeping(keepLog bool) {
	state, began := s.Applied.State(), time.Now()
	err := s.snapshot(keepLog)
	switch {
	case errors.Is(err, raft.ErrNothingNewToSnapshot), errors.Is(err, raft.ErrRaftShutdown):
		return
	case err != nil:
		s.pause = min(max(2*s.pause, SnapshotCheck), maxRetryPause)
		s.retryAt = began.Add(max(s.pause, 10*time.Since(began)))
		if s.failures.Due() {
			s.Log.Error("failed to take snapshot", "entry", state.Index, "error", err)
		}
		return
	}
	s.pause = 0
	s.requested.Store(false)
	s.index = max(state.Index, s.Stores.SnapshotIndex()) // the snapshot can be newer than state, and must not count as installed
	s.bytes, s.at, s.peak = state.Bytes, began, state.Memory()
	s.keptLog.Store(keepLog)
	s.stagger.pending = s.stagger.pending && !s.isTurn(state)
	if !keepLog {
		s.compacted, s.compactedIndex = state.Bytes, s.index
	}
	s.Log.Info("snapshot taken", "entry", state.Index, "revision", state.Tree.Revision(), "took", time.Since(began))
}
