package cluster

import (
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/fsm"
)

// snapshotLog keeps the log and the snapshots consistent where hashicorp/raft does
// not. The Raft paper (section 7) has a follower that installs a snapshot discard
// its log, unless the log has the snapshot's last entry with the same term;
// otherwise the log is from deposed leaders. hashicorp/raft keeps such a log, with
// two effects:
//
//   - As leader it replicates the stale entries before the snapshot as if they were
//     committed. So they are deleted, at the next start if the process exits first.
//   - If the log reaches the snapshot's last index, it rejects the entries after
//     the snapshot and is sent the snapshot again, forever (hashicorp/raft#697). So
//     raftTransport has those entries accepted without the comparison, and Raft's
//     conflict rule then truncates the stale suffix. Until then the log is tainted,
//     and this node must not be elected. The stale entry stays, so that the taint
//     is detected after a restart.
type snapshotLog struct {
	raft.LogStore
	// made is the snapshot that was completed last, never nil. Before the first of
	// this process it has the time of the start, and the size of the one before.
	made atomic.Pointer[snapshotMade]
	// alone is held while a snapshot is taken or installed, and is only ever
	// try-locked. Raft treats the snapshot that finishes last as the newest. If that
	// were the older local one, Raft would later send the other to a follower
	// forever, not knowing what precedes its log.
	alone sync.Mutex

	mu struct {
		sync.Mutex
		// index and term are those of the last entry of the newest snapshot
		// that the state is, or is newer than.
		index, term uint64
		// taint says that the log reaches index, with another entry there.
		taint bool
	}
}

// newSnapshotLog also ends what an earlier process did not: the engine has not
// read the log yet, so that a false one can be deleted as a whole.
//
// A member whose newest snapshot is damaged may start from an older one only if
// the log leads from there to where the damaged one was. Else it would have
// lost what it has acknowledged.
func newSnapshotLog(logs raft.LogStore, from snapshots) (*snapshotLog, error) {
	s := &snapshotLog{LogStore: logs}
	s.made.Store(&snapshotMade{at: time.Now()})
	s.mu.index, s.mu.term = from.index, from.term
	if from.damage != nil {
		first, last, err := s.bounds()
		if err == nil && (first == 0 || first > from.index+1 || last < from.newest) {
			err = fmt.Errorf("%w; the log has entries %d to %d and cannot replace it", from.damage, first, last)
		}
		return s, err
	}
	if from.index == 0 {
		return s, nil
	}
	last, matches, err := s.compare(s.mu.index, s.mu.term)
	if err != nil || matches {
		return s, err
	}
	return s, s.forget(max(last, s.mu.index))
}

// bounds returns the first and the last index of the log, 0 when it is empty.
func (s *snapshotLog) bounds() (first, last uint64, err error) {
	if first, err = s.LogStore.FirstIndex(); err != nil {
		return 0, 0, err
	}
	last, err = s.LogStore.LastIndex()
	return first, last, err
}

// compare returns the last index of the log, and whether the log goes with a
// snapshot that ends with this entry: it has the entry, or begins after it.
func (s *snapshotLog) compare(index, term uint64) (last uint64, matches bool, err error) {
	first, last, err := s.bounds()
	if err != nil {
		return 0, false, err
	}
	var entry raft.Log
	err = s.LogStore.GetLog(index, &entry)
	if errors.Is(err, raft.ErrLogNotFound) {
		if first <= index && index <= last {
			err = fmt.Errorf("%w: the log has entries %d to %d, but entry %d is missing", ErrCorrupt, first, last, index)
			return last, false, err
		}
		return last, first > index || last == 0, nil
	}
	return last, entry.Term == term, err
}

// lastEntry returns the index and the term of the last entry that this node has,
// in its log or in a snapshot.
func (s *snapshotLog) lastEntry() (index, term uint64, err error) {
	s.mu.Lock()
	index, term = s.mu.index, s.mu.term
	s.mu.Unlock()
	last, err := s.LogStore.LastIndex()
	if err != nil || last <= index {
		return index, term, err
	}
	var entry raft.Log
	err = s.LogStore.GetLog(last, &entry)
	return last, entry.Term, err
}

// newest returns the last index that the newest snapshot covers, 0 without one.
func (s *snapshotLog) newest() uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.index
}

// tainted reports whether this node must not be elected.
func (s *snapshotLog) tainted() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.taint
}

// stored is called when a snapshot is complete, before the engine uses it. One
// that the log does not go with came from the leader, and nothing is done until
// the state machine has taken it: it may turn out to be unreadable, and the log is
// still needed.
func (s *snapshotLog) stored(index, term uint64) error {
	_, matches, err := s.compare(index, term)
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if matches {
		s.coverLocked(index, term, false)
	}
	return nil
}

// restored is called when the state machine has taken a snapshot, while the
// engine waits for it. The engine remembers a log that reaches the snapshot,
// and would miss its entries; a shorter one it no longer needs. At a start
// newSnapshotLog has done the same.
func (s *snapshotLog) restored(index, term uint64) error {
	last, matches, err := s.compare(index, term)
	if err == nil && !matches && last < index {
		err = s.forget(last)
	}
	if err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.coverLocked(index, term, !matches && last >= index)
	return nil
}

func (s *snapshotLog) coverLocked(index, term uint64, taint bool) {
	if index > s.mu.index {
		s.mu.index, s.mu.term, s.mu.taint = index, term, taint
	}
}

// GetLog implements raft.LogStore. The engine panics over an entry that it
// cannot read, which would end the process that we are embedded in: its goroutine
// ends instead, as in stableStore, and the node, which has been told, stops.
func (s *snapshotLog) GetLog(index uint64, entry *raft.Log) error {
	err := s.LogStore.GetLog(index, entry)
	if err != nil && !errors.Is(err, raft.ErrLogNotFound) {
		runtime.Goexit()
	}
	return err
}

// StoreLogs implements raft.LogStore. The first entries after a snapshot end a
// taint: the engine has just deleted the false entries after the snapshot, and
// those before it go first, so that no end of the process in between leaves
// good entries behind false ones.
func (s *snapshotLog) StoreLogs(logs []*raft.Log) error {
	if s.tainted() {
		if err := s.forget(s.newest()); err != nil {
			return err
		}
		s.mu.Lock()
		s.mu.taint = false
		s.mu.Unlock()
	}
	return s.LogStore.StoreLogs(logs)
}

// StoreLog implements raft.LogStore.
func (s *snapshotLog) StoreLog(log *raft.Log) error { return s.StoreLogs([]*raft.Log{log}) }

// forget deletes the log up to an index.
func (s *snapshotLog) forget(last uint64) error {
	first, err := s.LogStore.FirstIndex()
	if err != nil || first == 0 || first > last {
		return err
	}
	return s.LogStore.DeleteRange(first, last)
}

// accept prepares a message for the engine, which compares the entry before the
// new ones with its log, and has none to compare where the log was compacted.
// What the newest snapshot covers is committed, and every leader of this or a
// later term has it; one of an earlier term the engine refuses in any case. Of
// that only what the engine says is applied counts: it may have failed to use
// the snapshot, and its log would get a gap.
//
// It also bounds the commit index by the last entry of the message, as Raft
// (figure 2) does: the engine takes the last entry of its log, which may be one
// that the leader has not compared yet.
func (s *snapshotLog) accept(message *raft.AppendEntriesRequest, applied uint64) {
	message.LeaderCommitIndex = min(message.LeaderCommitIndex, message.PrevLogEntry+uint64(len(message.Entries)))
	covered := min(s.newest(), applied)
	if message.PrevLogEntry == 0 || message.PrevLogEntry > covered {
		return
	}
	for len(message.Entries) > 0 && message.Entries[0].Index <= covered {
		message.Entries = message.Entries[1:]
	}
	// Without a previous entry the engine compares none.
	message.PrevLogEntry, message.PrevLogTerm = 0, 0
}

// restoredMachine is the engine's view of the state machine: it tells the log
// which snapshot was taken, and the node who its members are.
type restoredMachine struct {
	*fsm.Machine
	log     *snapshotLog
	own     *parallelLog
	members *membership
	// committed is told of the last entry of a batch before that is applied.
	committed func(*raft.Log)
	// applies is how long batches of entries took.
	applies histogram
}

// ApplyBatch implements raft.BatchingFSM. It also takes the members from the
// entries, which are committed. A leader whose disk has failed applies nothing more.
func (m *restoredMachine) ApplyBatch(logs []*raft.Log) []any {
	if err := m.own.await(context.Background(), logs[len(logs)-1].Index); err != nil {
		m.Machine.Stop(err)
	}
	if m.Machine.State().Err == nil {
		m.committed(logs[len(logs)-1])
	}
	began := time.Now()
	responses := m.Machine.ApplyBatch(logs)
	m.applies.took(time.Since(began), 1)
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			m.members.commit(log.Index, raft.DecodeConfiguration(log.Data))
		}
	}
	return responses
}

// Restore implements raft.FSM.
func (m *restoredMachine) Restore(source io.ReadCloser) error {
	snapshot, err := sourceOf(source)
	if err != nil {
		return err
	}
	state, err := snapshot.verify()
	if err != nil {
		return err
	}
	if err := m.Machine.Take(state); err != nil {
		return err
	}
	m.members.commit(snapshot.meta.ConfigurationIndex, snapshot.meta.Configuration)
	return m.log.restored(snapshot.meta.Index, snapshot.meta.Term)
}

// snapshotSource is an open snapshot that knows which one it is.
type snapshotSource struct {
	io.ReadCloser
	meta *raft.SnapshotMeta
	// verified is its content, if that was read before the engine started.
	verified *fsm.Verified
}

// verify returns the content.
func (s *snapshotSource) verify() (fsm.Verified, error) {
	if s.verified != nil {
		return *s.verified, nil
	}
	return verifySnapshot(s)
}

// sourceOf returns the snapshot that the engine lets the state machine read: what was
// completed last may be another one.
func sourceOf(source io.ReadCloser) (*snapshotSource, error) {
	for {
		switch s := source.(type) {
		case *snapshotSource:
			return s, nil
		case raft.ReadCloserWrapper:
			source = s.WrappedReadCloser()
		default:
			return nil, fmt.Errorf("unexpected snapshot reader of type %T", source)
		}
	}
}
