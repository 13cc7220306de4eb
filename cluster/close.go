package cluster

import (
	"context"
	"errors"
	"sync"
	"time"

	"example.com/gstate/cluster/internal/storage/datadir"
	"example.com/gstate/fsm"
)

// Err returns the error that made the node stop on its own, such as a disk failure,
// [ErrRemoved] or [ErrDiverged]. It returns nil while the node is healthy, and
// after an ordinary [Node.Close].
func (n *Node) Err() error { return n.tasks.Err() }

// Done returns a channel that is closed when the node has stopped, either through
// [Node.Close] or because it failed. In the latter case [Node.Err] returns the
// cause.
func (n *Node) Done() <-chan struct{} { return n.tasks.Done() }

// Shutdown stops the node gracefully, and is the recommended way to stop it. It
// rejects new writes, waits until in-flight writes finish or ctx is done, and then
// stops the node as [Node.Close] does. It is idempotent and always returns nil.
//
// After it has left the network, a member writes a snapshot if that takes less time
// than it saves at the next start. The snapshot gets half of the time that ctx has
// left, and at most 5 s. Canceling ctx or calling Close ends it early, which loses
// no data. If the snapshot keeps the disk busy, Shutdown still returns before the
// deadline, or 100 ms after a cancellation. The data directory then remains locked
// until the disk responds, and [Open] waits up to 10 s for it.
func (n *Node) Shutdown(ctx context.Context) error {
	cancelSnapshot := n.requestStop(ctx)
	defer cancelSnapshot(nil)
	defer context.AfterFunc(ctx, func() { cancelSnapshot(nil) })() // this call may not be the first
	n.outbox.Close(ErrClosed)
	n.outbox.Drain(ctx)
	n.stop()
	return nil
}

// Close stops the node without waiting for in-flight writes; see also
// [Node.Shutdown]. It first deletes the node's [Ephemeral] items and, if the node
// is the leader, transfers leadership. Each step can take up to the election
// timeout. Pending writes fail with [ErrClosed], or with [ErrOutcomeUnknown] if
// they were already sent.
//
// Close blocks until all of the node's goroutines have exited. If the disk hangs,
// Close logs an error and returns. The remaining goroutines then exit and unlock the
// data directory after the disk responds. With the default timeouts, that can take about
// 30 s, plus the time to finish a snapshot. Close is idempotent and always returns nil;
// concurrent calls also block until the node has stopped. Close also waits up to 30 s for
// a slow logger, but not for a blocked one; see [Config].Logger.
func (n *Node) Close() error {
	cancelSnapshot := n.requestStop(context.Background())
	cancelSnapshot(ErrClosed)
	n.stop()
	return nil
}

// stop hands over what other nodes would otherwise wait for, and then tears the node down.
func (n *Node) stop() {
	n.outbox.Close(ErrClosed)
	var withdrawing sync.WaitGroup // both calls can take an election timeout
	withdrawing.Go(func() { n.workers.Withdraw(n.tasks.Context()) })
	n.keepalive.TryRevoke()
	withdrawing.Wait()
	n.part.stepDown()
	_ = n.tasks.Stop() // logs its error
}

// teardown rejects new work, and then closes whatever was opened.
func (n *Node) teardown() error {
	defer n.network.names.Close()
	n.starting.End()
	n.applied.Close(ErrClosed)
	if n.outbox != nil { // nil if Open failed early
		n.outbox.Close(ErrClosed)
		defer n.outbox.RejectQueued(ErrClosed)
	}
	return n.part.close()
}

// close works from the outside in. The network goes first, so that no more entries are committed and
// a leader steps down. Then Raft shuts down, once its futures have completed, and the stores are closed.
func (n *memberPart) close() error {
	n.raftLogger.Quiet()
	var problems []error
	if n.raftTransport != nil {
		problems = append(problems, n.raftTransport.Close())
	}
	if n.transport != nil {
		problems = append(problems, n.transport.Close())
	}
	err := n.stopRaft()
	if !errors.Is(err, errRaftBlocked) { // otherwise some tasks are blocked on Raft
		n.tasks.Wait()
	}
	return errors.Join(append(problems, err, n.saveDiverged())...)
}

var errRaftBlocked = errors.New("timed out waiting for Raft to shut down: it is blocked on disk I/O")

// saveDiverged dumps the state if the node stopped because it diverged.
func (n *memberPart) saveDiverged() error {
	diverged, ok := errors.AsType[*fsm.DivergedError](n.Err())
	if !ok || n.cfg.Dir == "" || n.applier == nil {
		return nil
	}
	return datadir.SaveDiverged(n.cfg.Dir, n.cfg.ID, diverged, n.applier.Machine)
}

// stopRaft waits for pending futures, shuts Raft down and closes the stores. If Raft is blocked
// on a hung disk, stopRaft times out and the shutdown completes when the disk responds.
func (n *memberPart) stopRaft() error {
	stopped := make(chan error, 2) // the result can follow errSnapshotBlocked
	go func() {
		var problems []error
		if n.raft != nil {
			n.awaitRaftFutures()
			problems = append(problems, n.raft.Shutdown().Error())
			n.applier.Mark.Save()
		}
		if n.stores != nil {
			problems = append(problems, n.snapshotAndCloseStores(func() { stopped <- errSnapshotBlocked }))
		}
		stopped <- errors.Join(problems...)
	}()
	select {
	case err := <-stopped:
		return err
	case <-time.After(2 * n.raftStopTimeout()):
		return errRaftBlocked
	}
}

// awaitRaftFutures waits up to raftStopTimeout for all pending Raft futures. A leader without a network
// steps down when its lease expires, which completes them. Entries committed earlier are applied.
// Time in which Raft waits for the disk does not count, because a shutdown abandons the futures for good.
func (n *memberPart) awaitRaftFutures() {
	completed := make(chan struct{})
	go func() {
		n.tasks.WaitOnRaft()
		close(completed)
	}()
	for writing := true; writing; writing = writing || n.stores.Writing() {
		writing = n.stores.Writing()
		select {
		case <-completed:
			return
		case <-time.After(n.raftStopTimeout()):
		}
	}
	n.log.Warn("timed out waiting for pending Raft operations; shutting down anyway")
}

// raftStopTimeout is the time allowed for Raft to complete its futures, and again to shut down: a few
// heartbeat timeouts to step down (the leader lease is one, and up to 2 s more in an overloaded process),
// plus time to sync a slow disk or finish a snapshot.
func (n *memberPart) raftStopTimeout() time.Duration {
	return 4*n.cfg.HeartbeatTimeout + 10*time.Second
}
