// Package storage provides Raft's log, stable and snapshot stores, with the guards that
// hashicorp/raft lacks: checksums, a sticky error, a timeout, and consistency between the log
// and the snapshots.
package storage

import (
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/cluster/internal/storage/logfile"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Options configures Open.
type Options struct {
	// Dir is the data directory. It may be empty if all three stores are given.
	Dir     string
	Backend *logfile.Backend
	// Logs, Stable and Snapshots replace the stores in Dir if they are not nil.
	Logs      raft.LogStore
	Stable    raft.StableStore
	Snapshots raft.SnapshotStore
	Identity  datadir.Identity
	// CachedEntries is the most recent entries that are cached in memory for replication. It must be positive.
	CachedEntries int
	// OldestNeeded returns the index from which entries will still be read, to be applied or sent to a member. It must
	// not block. If it is nil, all cached entries count as needed.
	OldestNeeded func() uint64
	IsLeader     func() bool
	// OnWritten, if not nil, is called when commands that this node has appended as the leader are on its disk. It must not block.
	OnWritten func(last *raft.Log)
	// OnFailure is called once, when a store has failed for good. It must not block.
	OnFailure func(error)
	// CheckSpace returns an error if a snapshot may not grow by the given bytes.
	CheckSpace func(bytes uint64) error
	// SpareBytes is the disk space that RetainFor leaves free, beyond what CheckSpace requires.
	SpareBytes      uint64
	Log, RaftLogger hclog.Logger
	// Steps and Scheduling may be nil.
	Scheduling *scheduling.Monitor
	Steps      *progress.Tracker
}

// Stores holds a node's three stores. The log's layers are, from Raft down: snapshotLog, logCache,
// parallelLog, logStore, and the file.
type Stores struct {
	log       *snapshotLog
	parallel  *parallelLog
	stored    *logStore
	stable    *stableStore
	snapshots *snapshotStore
	// file is nil if the log and the stable store were both given.
	file  io.Closer
	steps *progress.Tracker
}

// Open opens and verifies the stores that were not given, and wraps all three.
func Open(opt Options) (s *Stores, err error) {
	snapshotDir := ""
	if opt.Snapshots == nil {
		snapshotDir = opt.Dir
		if opt.Snapshots, err = raft.NewFileSnapshotStoreWithLogger(opt.Dir, allSnapshots, opt.RaftLogger); err != nil {
			return nil, fmt.Errorf("snapshots: %w", err)
		}
	}
	step := opt.Steps.Begin("listing the snapshots", progress.Uncounted, 0)
	defer step.End()
	from, err := readSnapshots(countedSnapshots{opt.Snapshots, step}, BootstrapConfiguration(opt.Identity.Members), snapshotDir)
	if err != nil {
		return nil, err
	}
	step.Next("opening the log", progress.Uncounted, 0)
	s = &Stores{steps: opt.Steps}
	sticky := &stickyError{failed: opt.OnFailure, scheduling: opt.Scheduling}
	if opt.Logs == nil || opt.Stable == nil {
		file, err := datadir.AfterStop(opt.Dir, func() (logfile.Store, error) {
			return opt.Backend.OpenVerified(opt.Dir, from.index, opt.Identity.Bootstrapped, sticky.guard, step.Attach(opt.Log))
		})
		if err != nil {
			if errs.IsEnvironment(from.damage) && errors.Is(err, tree.ErrCorrupt) {
				// The log seems to have a gap if the snapshot that precedes it could not be opened.
				return nil, from.damage
			}
			return nil, errors.Join(from.damage, err)
		}
		s.file = file
		if opt.Logs == nil {
			opt.Logs = file
		}
		if opt.Stable == nil {
			opt.Stable = file
		}
		// This process now holds the log's lock, so no other process is writing a snapshot.
		if err := removeUnfinished(snapshotDir); err != nil {
			return nil, errors.Join(err, s.Close())
		}
	}
	if err := s.wrap(opt, from, snapshotDir, sticky); err != nil {
		return nil, errors.Join(err, s.Close())
	}
	return s, nil
}

// wrap builds the layers that Raft uses on the stores in opt.
func (s *Stores) wrap(opt Options, from startupSnapshots, snapshotDir string, sticky *stickyError) (err error) {
	s.stable = &stableStore{StableStore: opt.Stable, sticky: sticky}
	if s.stored, err = newLogStore(opt.Logs, sticky); err != nil {
		return err
	}
	s.parallel = &parallelLog{LogStore: s.stored, sticky: sticky, isLeader: opt.IsLeader, onWritten: opt.OnWritten}
	cache := newLogCache(s.parallel, opt.CachedEntries, opt.OldestNeeded)
	if s.log, err = newSnapshotLog(cache, from); err != nil {
		return err
	}
	s.log.retention.stored = s.stored
	s.log.retention.hasSpace = func(bytes uint64) bool { return opt.CheckSpace(bytes+opt.SpareBytes) == nil }
	s.snapshots = &snapshotStore{
		SnapshotStore: opt.Snapshots, log: s.log, sticky: sticky, checkSpace: opt.CheckSpace,
		damaged: from.damaged, initialMembers: from.initialMembers, dir: snapshotDir, steps: opt.Steps,
	}
	s.snapshots.verified.Store(from.verified)
	list, err := s.snapshots.List()
	if len(list) > 0 {
		s.log.lastSnapshot.Store(&SnapshotStats{At: time.Now(), Bytes: int(list[0].Size)})
	}
	return err
}

// Close waits for the queued writes, and closes the stores that Open has opened.
func (s *Stores) Close() error {
	if s.parallel != nil {
		s.parallel.writing.Wait()
	}
	if s.file == nil {
		return nil
	}
	return s.file.Close()
}

// Files returns the checker of the log's files, or nil if Open has opened none.
func (s *Stores) Files() datadir.FileChecker {
	checker, _ := s.file.(datadir.FileChecker)
	return checker
}

// Logs returns the log store for Raft.
func (s *Stores) Logs() raft.LogStore { return s.log }

// Stable returns the store for the term and the vote. A failed write exits the calling goroutine.
func (s *Stores) Stable() raft.StableStore { return s.stable }

// Snapshots returns the snapshot store for Raft.
func (s *Stores) Snapshots() raft.SnapshotStore { return s.snapshots }

// LastEntry returns the index and term of the last entry in the log or in a snapshot.
func (s *Stores) LastEntry() (index, term uint64, err error) { return s.log.lastEntry() }

// LastStored returns the index of the last entry on disk, and a channel that is closed when it changes.
func (s *Stores) LastStored() (uint64, <-chan struct{}) { return s.stored.last() }

// AwaitStored waits until the entry at index, if it is queued, is on disk; see parallelLog.
func (s *Stores) AwaitStored(ctx context.Context, index uint64) error {
	return s.parallel.await(ctx, index)
}

// Flush waits until all queued entries are on disk.
func (s *Stores) Flush(ctx context.Context) error { return s.parallel.flush(ctx) }

// DurableCommitIndex limits a commit index to the entries on the local disk.
func (s *Stores) DurableCommitIndex(commit uint64) uint64 {
	return s.parallel.durableCommitIndex(commit)
}

// AdjustAppend prepares an AppendEntries request for Raft; see snapshotLog.adjustAppend.
func (s *Stores) AdjustAppend(request *raft.AppendEntriesRequest, applied uint64) {
	s.log.adjustAppend(request, applied)
}

// ContradictsSnapshot reports whether the newest snapshot is known to include another entry at index than one of term.
func (s *Stores) ContradictsSnapshot(index, term uint64) bool { return s.log.contradicts(index, term) }

// Tainted reports whether the log conflicts with the snapshot, so that this node must not lead.
func (s *Stores) Tainted() bool { return s.log.tainted() }

// SnapshotIndex returns the last index that the newest snapshot covers, or 0.
func (s *Stores) SnapshotIndex() uint64 { return s.log.newest() }

// SnapshotMissing reports whether the newest snapshot is damaged or missing.
func (s *Stores) SnapshotMissing() bool { return s.snapshots.newestMissing.Load() }

// WithSnapshotLock calls f, which takes or installs a snapshot, unless another such call is running.
// It reports whether f was called.
func (s *Stores) WithSnapshotLock(f func()) bool {
	if !s.log.snapshotMu.TryLock() {
		return false
	}
	defer s.log.snapshotMu.Unlock()
	f()
	return true
}

// Restore passes the snapshot that Raft has opened to load, and then adapts the log to it.
func (s *Stores) Restore(source io.ReadCloser, load func(*raft.SnapshotMeta, fsm.Verified) error) error {
	snapshot, err := sourceOf(source)
	if err != nil {
		return err
	}
	step := s.steps.Begin(loadingSnapshot, progress.Bytes, snapshot.meta.Size)
	defer step.End()
	state, err := snapshot.verify(step)
	if err == nil {
		err = load(snapshot.meta, state)
	}
	if err != nil {
		return err
	}
	return s.log.restored(snapshot.meta.Index, snapshot.meta.Term)
}

// Trailing returns how many of the newest entries add up to the given bytes, capped at entries.
func (s *Stores) Trailing(entries, bytes uint64) uint64 { return s.stored.trailing(entries, bytes) }

// InheritedEntriesExceed reports whether the entries that were in the log at startup add up to the given bytes, or
// cannot be read. It ignores the newest trailing entries of the log, and reads up to the given bytes.
func (s *Stores) InheritedEntriesExceed(trailing, bytes uint64) bool {
	first, last, err := s.log.bounds()
	last = min(last-min(last, trailing), s.stored.inherited)
	var size uint64
	for index := max(first, 1); err == nil && size < bytes && index <= last; index++ {
		var entry raft.Log
		err = s.stored.LogStore.GetLog(index, &entry) // logStore would stop the node for an entry that is about to be deleted
		size += uint64(len(entry.Data))
	}
	return err != nil || size >= bytes
}

// Stats returns the number of entries in the log (0 on error), the latency of its writes, and the
// figures of the last snapshot.
func (s *Stores) Stats() (entries uint64, writes *histogram.Histogram, snapshot SnapshotStats) {
	if first, last, err := s.log.bounds(); err == nil && first > 0 {
		entries = last - first + 1
	}
	return entries, &s.stored.writes, *s.log.lastSnapshot.Load()
}
