package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// maxFinalSnapshot limits the snapshot of a Shutdown whose deadline is distant or absent. Docker kills a process after 10 s.
const maxFinalSnapshot = 5 * time.Second

var errSnapshotBlocked = errors.New("the disk has not finished the snapshot in time; the data directory stays locked until it responds")

// stopRequest is the first call of Shutdown or Close. The node may write a snapshot until ctx is done.
type stopRequest struct {
	ctx    context.Context
	cancel context.CancelFunc
}

// requestStop records the context of the first request to stop, and returns the function that cancels its snapshot.
func (n *Node) requestStop(ctx context.Context) context.CancelFunc {
	ctx, cancel := context.WithCancel(ctx)
	if !n.stopRequest.CompareAndSwap(nil, &stopRequest{ctx, cancel}) {
		cancel()
	}
	return n.stopRequest.Load().cancel
}

// snapshotAndCloseStores closes the stores, after a snapshot if Shutdown has time for one that pays. Raft must have shut down.
// A flush cannot be interrupted, so it calls abandon shortly before the deadline if such a snapshot keeps the disk busy.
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
		if lifecycle.Sleep(open, limit/2) {
			abandon()
		}
	})
	n.snapshotter.TakeFinal(writing, n.applier, n.raftTransport)
	return n.stores.Close()
}
