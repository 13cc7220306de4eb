package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/internal/ctxutil"
)

// maxFinalSnapshot limits the snapshot of a Shutdown whose deadline is distant or absent. Docker kills a process after 10 s.
const maxFinalSnapshot = 5 * time.Second

// canceledSnapshotWait is how long Shutdown still waits for its snapshot's disk once its context is done.
const canceledSnapshotWait = 100 * time.Millisecond

var errSnapshotBlocked = errors.New("the disk has not finished the snapshot in time; the data directory stays locked until it responds")

// stopRequest is the first call of Shutdown or Close. The node may write a snapshot until ctx is done.
// Close cancels ctx with the cause ErrClosed.
type stopRequest struct {
	ctx    context.Context
	cancel context.CancelCauseFunc
	// caller is the parent of ctx, which Close does not cancel.
	caller context.Context
}

// requestStop records the context of the first request to stop, and returns the function that cancels its snapshot.
func (n *Node) requestStop(caller context.Context) context.CancelCauseFunc {
	ctx, cancel := context.WithCancelCause(caller)
	if !n.stopRequest.CompareAndSwap(nil, &stopRequest{ctx, cancel, caller}) {
		cancel(nil)
	}
	return n.stopRequest.Load().cancel
}

// snapshotAndCloseStores closes the stores, after a snapshot if Shutdown has time for one that pays. Raft must have shut down.
// A flush cannot be interrupted, so it calls abandon if such a snapshot keeps the disk busy until shortly before the
// deadline, or shortly after a cancellation.
func (n *memberPart) snapshotAndCloseStores(abandon func()) error {
	request := n.stopRequest.Load()
	if request == nil || request.ctx.Err() != nil || n.Err() != nil || !n.historyOutlivesNode || !n.disk.CanSpare(uint64(n.applier.State().Memory())) {
		return n.stores.Close()
	}
	limit := maxFinalSnapshot
	if deadline, ok := request.ctx.Deadline(); ok {
		limit = min(limit, time.Until(deadline)/2) // the rest is for removing an unfinished snapshot, and closing the log
	}
	if !n.snapshotter.FinalDue(n.applier, limit) {
		return n.stores.Close()
	}

	var watcher sync.WaitGroup
	defer watcher.Wait()
	open, closed := context.WithCancel(context.Background())
	defer closed()
	writing, cancel := context.WithTimeout(request.ctx, limit)
	defer cancel()
	watcher.Go(func() {
		<-writing.Done()
		waiting, cancel := context.WithTimeout(open, limit/2)
		defer cancel()
		select {
		case <-waiting.Done():
		case <-request.ctx.Done():
		}
		if errors.Is(context.Cause(request.ctx), ErrClosed) { // the caller of Close expects a free directory
			<-waiting.Done()
		}
		if ctxutil.Sleep(waiting, canceledSnapshotWait); open.Err() == nil {
			abandon()
		}
	})
	defer datadir.MarkStopping(n.cfg.Dir)()
	n.snapshotter.TakeFinal(writing, n.applier, n.raftTransport)
	return n.stores.Close()
}
