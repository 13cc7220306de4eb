package storage

import (
	"context"
	"slices"
	"sync"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// parallelLog lets a leader write commands to its own disk while the followers
// write them to theirs (Ongaro's dissertation, 10.2.1). StoreLogs queues the
// entries and returns, so Raft replicates them immediately, but also counts them as
// stored locally before they are. No commit may therefore become visible until the
// local write has finished:
//
//   - the state machine waits for the write (raftfsm.FSM),
//   - followers are sent no commit index beyond it (raftnet.Transport.AppendEntries, pipeline.Sender),
//   - commit notifications and announcements cover only what is written, and
//   - a deposed leader finishes the write before it reports its log to the new
//     leader (raftnet.Transport.checkRPC).
//
// Queued entries lost in a crash are as if never proposed. Raft acts on the commit
// of its internal entries by itself, so those are written synchronously, as are all
// entries on a follower.
type parallelLog struct {
	raft.LogStore
	// sticky is the underlying store's sticky error. Once it is set, queued entries
	// are never written.
	sticky *stickyError
	// isLeader reports whether this node is the Raft leader.
	isLeader func() bool
	// onWritten is Options.OnWritten.
	onWritten func(last *raft.Log)

	mu struct {
		sync.Mutex
		// queued holds the queued entries that are not on disk yet, in order.
		queued []*raft.Log
		// written fires when some of them have been written.
		written lifecycle.Signal
	}
	writing sync.WaitGroup
}

func (l *parallelLog) StoreLogs(logs []*raft.Log) error {
	if !l.isLeader() || slices.ContainsFunc(logs, func(log *raft.Log) bool { return log.Type != raft.LogCommand }) {
		if err := l.flush(context.Background()); err != nil {
			return err
		}
		return l.LogStore.StoreLogs(logs)
	}
	if _, err := l.sticky.state(); err != nil {
		return err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.queued) == 0 {
		l.writing.Go(l.write)
	}
	l.mu.queued = append(l.mu.queued, logs...)
	return nil
}

func (l *parallelLog) StoreLog(log *raft.Log) error { return l.StoreLogs([]*raft.Log{log}) }

// write writes queued entries until none is left. Entries that arrive during a
// write go into the next one.
func (l *parallelLog) write() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for len(l.mu.queued) > 0 {
		batch := slices.Clone(l.mu.queued)
		l.mu.Unlock()
		err := l.LogStore.StoreLogs(batch)
		if err == nil && l.onWritten != nil {
			l.onWritten(batch[len(batch)-1])
		}
		l.mu.Lock()
		if err != nil {
			return // waiters get the sticky error
		}
		l.mu.queued = slices.Delete(l.mu.queued, 0, len(batch))
		l.mu.written.Fire()
	}
}

// await waits until the entry at index, if it is queued, is on disk. It fails if
// the store fails or hangs, or when ctx is done.
func (l *parallelLog) await(ctx context.Context, index uint64) error {
	for {
		l.mu.Lock()
		if len(l.mu.queued) == 0 || l.mu.queued[0].Index > index {
			l.mu.Unlock()
			return nil
		}
		written := l.mu.written.Wait()
		l.mu.Unlock()
		failed, err := l.sticky.state()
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

// flush waits until all currently queued entries are on disk, or until ctx is
// done.
func (l *parallelLog) flush(ctx context.Context) error {
	l.mu.Lock()
	last := uint64(0)
	if n := len(l.mu.queued); n > 0 {
		last = l.mu.queued[n-1].Index
	}
	l.mu.Unlock()
	return l.await(ctx, last)
}

// durableCommitIndex limits a commit index to what may be revealed: the entries on the local
// disk.
func (l *parallelLog) durableCommitIndex(commit uint64) uint64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.mu.queued) > 0 {
		commit = min(commit, l.mu.queued[0].Index-1)
	}
	return commit
}

func (l *parallelLog) GetLog(index uint64, log *raft.Log) error {
	l.mu.Lock()
	if n := len(l.mu.queued); n > 0 && index >= l.mu.queued[0].Index && index <= l.mu.queued[n-1].Index {
		*log = *l.mu.queued[index-l.mu.queued[0].Index]
		l.mu.Unlock()
		return nil
	}
	l.mu.Unlock()
	return l.LogStore.GetLog(index, log)
}

func (l *parallelLog) LastIndex() (uint64, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if n := len(l.mu.queued); n > 0 {
		return l.mu.queued[n-1].Index, nil
	}
	return l.LogStore.LastIndex()
}

func (l *parallelLog) FirstIndex() (uint64, error) {
	if err := l.flush(context.Background()); err != nil {
		return 0, err
	}
	return l.LogStore.FirstIndex()
}

func (l *parallelLog) DeleteRange(first, last uint64) error {
	if err := l.flush(context.Background()); err != nil {
		return err
	}
	return l.LogStore.DeleteRange(first, last)
}
