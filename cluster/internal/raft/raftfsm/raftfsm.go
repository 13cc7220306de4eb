// Package raftfsm adapts the state machine to hashicorp/raft, and decides when Raft takes a snapshot of it.
package raftfsm

import (
	"context"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/membership/bootid"
	"example.com/gstate/cluster/internal/reads/history"
	"example.com/gstate/cluster/internal/resources/account"
	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/progress"
	"example.com/gstate/cluster/internal/storage"
	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

// Options configures an FSM.
type Options struct {
	Members *membership.View
	// Committed is called with the last entry of each batch, before it is applied.
	Committed func(*raft.Log)
	// History, if not nil, is synced before each snapshot.
	History *history.Store
	// Feed gets the committed entries for mirrors.
	Feed Feed
	// Identity gets the committed entries too.
	Identity *bootid.Store
	// Account is charged for the snapshots that are written and installed.
	Account *account.Account
	// Mark gets the last applied entry.
	Mark *storage.CommitMark
	// SetUnconfirmed is called whenever the result of AheadOfRaft changes.
	SetUnconfirmed func(bool)
	// Steps may be nil.
	Steps *progress.Tracker
}

// FSM wraps the state machine for Raft. It reports restored snapshots to the stores, and committed
// configurations to the membership view.
type FSM struct {
	*fsm.Machine
	Options
	stores *storage.Stores
	// machine serializes the use of Machine, so that any goroutine can take a snapshot.
	machine sync.Mutex
	// turn holds a token during ApplyBatch, Restore and Replay. It is not a mutex, because the holder waits for
	// the disk, and testing/synctest does not advance time while a goroutine waits for a mutex.
	turn chan struct{}
	// applied is the last index that the state includes. turn guards it.
	applied uint64
	// ahead is the result of AheadOfRaft. Only the holder of turn changes it.
	ahead atomic.Bool
	// saved describes the state in the newest snapshot that Raft has taken or loaded. It is never nil.
	saved atomic.Pointer[extent]
	// Applies records the time to apply each batch.
	Applies histogram.Histogram
	// OnApplied, once set, is called after each batch is published, and may read the machine. It must not block.
	OnApplied atomic.Pointer[func()]
}

// Feed is the part of *mirror.Feed that an FSM uses.
type Feed interface {
	Committed(entries []*raft.Log)
	Installed(index uint64)
}

// New wraps machine.
func New(machine *fsm.Machine, stores *storage.Stores, opt Options) *FSM {
	f := &FSM{Machine: machine, Options: opt, stores: stores, turn: make(chan struct{}, 1)}
	f.saved.Store(new(extent))
	return f
}

// ApplyBatch implements raft.BatchingFSM. It also records the committed configurations in the
// batch. A leader whose disk has failed applies nothing more.
func (f *FSM) ApplyBatch(logs []*raft.Log) []any {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	replayed := f.confirmReplayed(logs)
	if replayed == 0 {
		return f.apply(logs)
	}
	return append(make([]any, replayed), f.apply(logs[replayed:])...) // no caller waits for an entry of an earlier process
}

func (f *FSM) stop(cause error) {
	f.machine.Lock()
	defer f.machine.Unlock()
	f.Machine.Stop(cause)
}

// apply applies committed entries. The caller holds turn.
func (f *FSM) apply(logs []*raft.Log) []any {
	if len(logs) == 0 {
		return nil
	}
	if err := f.stores.AwaitStored(context.Background(), logs[len(logs)-1].Index); err != nil {
		f.stop(err)
	}
	if f.Machine.State().Err == nil {
		f.Committed(logs[len(logs)-1])
		f.Feed.Committed(logs)
		f.Identity.Committed(logs)
	}
	// The members are recorded first. A read returns as soon as the batch is applied, and its caller may list them.
	for _, log := range logs {
		if log.Type == raft.LogConfiguration {
			f.Members.SetCommitted(log.Index, raft.DecodeConfiguration(log.Data))
		}
	}
	began := time.Now()
	f.machine.Lock()
	responses := f.Machine.ApplyBatch(logs)
	onApplied := f.OnApplied.Load()
	if onApplied != nil && f.Machine.State().Err == nil {
		(*onApplied)()
	}
	f.machine.Unlock()
	f.Applies.ObserveDuration(time.Since(began), 1)
	if last := logs[len(logs)-1]; f.Machine.State().Err == nil {
		f.applied = last.Index
		f.Mark.Advance(last)
	}
	return responses
}

// Snapshot implements raft.FSM.
func (f *FSM) Snapshot() (raft.FSMSnapshot, error) {
	frozen, state, err := f.Freeze()
	if f.AheadOfRaft() { // after Freeze, because a replay can begin at any time
		return nil, raft.ErrNothingNewToSnapshot
	}
	if err != nil {
		return nil, err
	}
	return snapshot{frozen, state.Tree, extentOf(state), f}, nil
}

// SavedIndex returns the index of the state in the newest snapshot that Raft has taken or loaded, or 0.
func (f *FSM) SavedIndex() uint64 { return f.saved.Load().index }

// Freeze returns a snapshot of the applied state, and that state. It is safe for concurrent use.
func (f *FSM) Freeze() (frozen raft.FSMSnapshot, state fsm.State, err error) {
	f.machine.Lock()
	defer f.machine.Unlock()
	frozen, err = f.Machine.Snapshot()
	return frozen, f.Machine.State(), err
}

// snapshot syncs the history first, because a restart replays only the changes after the snapshot.
type snapshot struct {
	raft.FSMSnapshot
	tree   *tree.Tree
	extent *extent
	fsm    *FSM
}

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	job := s.fsm.Account.Begin()
	defer job.End()
	job.Keep(s.tree)
	step := s.fsm.Steps.Begin("writing a snapshot", progress.Bytes, 0)
	defer step.End()
	s.fsm.History.Sync()
	err := s.FSMSnapshot.Persist(countedSink{sink, step})
	if err == nil {
		s.fsm.saved.Store(s.extent)
	}
	return err
}

// countedSink reports to step how much of a snapshot was written.
type countedSink struct {
	raft.SnapshotSink
	step *progress.Step
}

func (s countedSink) Write(data []byte) (int, error) {
	n, err := s.SnapshotSink.Write(data)
	s.step.Add(int64(n))
	return n, err
}

func (s countedSink) Close() error {
	s.step.Next("flushing and verifying a new snapshot", progress.Uncounted, 0)
	return s.SnapshotSink.Close()
}

// Restore implements raft.FSM.
func (f *FSM) Restore(source io.ReadCloser) error {
	f.turn <- struct{}{}
	defer func() { <-f.turn }()
	defer f.Account.BeginInstall(f.Machine.State()).End()
	return f.stores.Restore(source, func(meta *raft.SnapshotMeta, state fsm.Verified) error {
		if err := f.checkFollowsReplay(state.State); err != nil {
			return err
		}
		f.Members.SetCommitted(meta.ConfigurationIndex, meta.Configuration) // first, as in ApplyBatch
		f.machine.Lock()
		err := f.Machine.Take(state)
		f.machine.Unlock()
		if err == nil {
			f.applied = meta.Index
			f.saved.Store(extentOf(state.State))
			f.Feed.Installed(state.Index)
			f.setAhead(false)
		}
		return err
	})
}
