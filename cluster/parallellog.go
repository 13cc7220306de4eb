package cluster

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"
)

// parallelLog lets a leader write commands to its own disk while the others write
// them to theirs (Ongaro's dissertation, 10.2.1): it takes them, and the engine sends
// them at once. The engine counts them as stored here, which they are not yet. So
// nobody may learn of a commit before they are:
//
//   - the state machine waits for them (restoredMachine),
//   - others are told no commit index beyond them (raftTransport.AppendEntries),
//   - a commit notice is for what the state machine may apply,
//   - and a leader that was replaced has written them before it tells its successor
//     what its log has (raftTransport.pass).
//
// What it took and has lost in a crash is as if it had never been proposed. Entries that
// are no commands are the engine's own, which acts on their commit by itself: they are
// written before it goes on, as are all those of a follower.
type parallelLog struct {
	raft.LogStore
	// latch is that of the store below. What was taken when it closes is never stored.
	latch *latch
	// leads reports whether the engine stores entries as a leader.
	leads func() bool

	mu struct {
		sync.Mutex
		// taken are the entries that are not on disk yet, in order.
		taken []*raft.Log
		// written fires when some of them are.
		written signal
	}
	writing sync.WaitGroup
}

// StoreLogs implements raft.LogStore.
func (l *parallelLog) StoreLogs(logs []*raft.Log) error {
	if !l.leads() || slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type != raft.LogCommand }) {
		if err := l.settle(context.Background()); err != nil {
			return err
		}
		return l.LogStore.StoreLogs(logs)
	}
	if _, err := l.latch.state(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.taken) == 0 {
		l.writing.Go(l.write)
	}
	l.mu.taken = append(l.mu.taken, logs...)
	return nil
}

// StoreLog implements raft.LogStore.
func (l *parallelLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// write writes what was taken, until nothing is left. What comes while the disk is busy
// goes with the next write.
func (l *parallelLog) write() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.mu.taken) > 0 {
		batch := slices.Clone(l.mu.taken)
		l.mu.Unlock()
		err := l.LogStore.StoreLogs(batch)
		l.mu.Lock()
		if err != nil {
			return // the latch tells everybody
		}
		l.mu.taken = slices.Delete(l.mu.taken, 0, len(batch))
		l.mu.written.fire()
	}
}

// await waits until the entry at index is on disk, if it was taken. It ends with an error
// when that will never be, also while the disk hangs, or with ctx.
func (l *parallelLog) await(ctx context.Context, index uint64) error {
	for {
		l.mu.Lock()
		if len(l.mu.taken) == 0 || l.mu.taken[0].Index > index {
			l.mu.Unlock()
			return nil
		}
		written := l.mu.written.wait()
		l.mu.Unlock()
		failed, err := l.latch.state()
		if err != nil {
			return err
		}
		select {
		case <-written:
		case <-failed:
		case <-ctx.Done():
			return context.Cause(ctx)
		}
	}
}

// settle waits until all that was taken by now is on disk, or until ctx ends.
func (l *parallelLog) settle(ctx context.Context) error {
	l.mu.Lock()
	last := uint64(0)
	if n := len(l.mu.taken); n > 0 {
		last = l.mu.taken[n-1].Index
	}
	l.mu.Unlock()
	return l.await(ctx, last)
}

// safe returns how much of a commit index others may be told.
func (l *parallelLog) safe(commit uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.taken) > 0 {
		commit = min(commit, l.mu.taken[0].Index-1)
	}
	return commit
}

// GetLog implements raft.LogStore.
func (l *parallelLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.Lock()
	if n := len(l.mu.taken); n > 0 && index >= l.mu.taken[0].Index && index <= l.mu.taken[n-1].Index {
		*log = *l.mu.taken[index-l.mu.taken[0].Index]
		l.mu.Unlock()
		return nil
	}
	l.mu.Unlock()
	return l.LogStore.GetLog(index, log)
}

// LastIndex implements raft.LogStore.
func (l *parallelLog) LastIndex() (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.mu.taken); n > 0 {
		return l.mu.taken[n-1].Index, nil
	}
	return l.LogStore.LastIndex()
}

// FirstIndex implements raft.LogStore.
func (l *parallelLog) FirstIndex() (uint64, error) {
	if err := l.settle(context.Background()); err != nil {
		return 0, err
	}
	return l.LogStore.FirstIndex()
}

// DeleteRange implements raft.LogStore.
func (l *parallelLog) DeleteRange(first, last uint64) error {
	if err := l.settle(context.Background()); err != nil {
		return err
	}
	return l.LogStore.DeleteRange(first, last)
}
