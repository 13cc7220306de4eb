package cluster

import (
	"context"
	"errors"
	"sync"
	"time"
)

// lifecycle tracks a node's goroutines and its shutdown.
type lifecycle struct {
	// ctx is canceled with cause ErrClosed when the node starts to stop.
	ctx    context.Context
	cancel context.CancelCauseFunc
	wg     sync.WaitGroup
	// raftWaiters tracks the goroutines that wait for Raft futures.
	raftWaiters sync.WaitGroup

	mu struct {
		sync.Mutex
		// begun is set once Open has succeeded. Until then, Open cleans up after a failure.
		begun bool
		// ending is set once no more goroutines may be started.
		ending bool
		// err is the fatal error that stopped the node, if any.
		err error
	}
}

func (l *lifecycle) init() {
	l.ctx, l.cancel = context.WithCancelCause(context.Background())
}

// start runs f on a goroutine that the node waits for when it closes. f must return when its
// context is done. If the node is closing, start returns false without running f.
func (n *Node) start(f func(ctx context.Context)) bool {
	l := &n.lifecycle
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ending {
		return false
	}
	l.wg.Go(func() { f(l.ctx) })
	return true
}

// startRaftWaiter runs f, which waits for Raft futures, on a new goroutine. The node waits for f
// before it shuts Raft down, because a future that is pending then never completes.
func (n *Node) startRaftWaiter(f func()) {
	l := &n.lifecycle
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.mu.ending {
		l.raftWaiters.Go(f)
	}
}

// begin marks Open as successful, and stops the node if it has already failed.
func (l *lifecycle) begin(n *Node) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.begun = true
	if l.mu.err != nil {
		go n.stop()
	}
}

// fail stops the node after a fatal error. It does not block.
func (n *Node) fail(cause error) {
	l := &n.lifecycle
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.mu.ending || l.mu.err != nil {
		return
	}
	l.mu.err = cause
	n.log.Error("member is stopping after a fatal error", "id", n.cfg.ID, "error", cause)
	if l.mu.begun {
		go n.stop() // Done signals completion
	}
}

// Err returns the error that made the node stop on its own, such as a disk failure,
// [ErrRemoved] or [ErrDiverged]. It returns nil while the node is healthy, and
// after an ordinary [Node.Close].
func (n *Node) Err() error {
	n.lifecycle.mu.Lock()
	defer n.lifecycle.mu.Unlock()
	return n.lifecycle.mu.err
}

// Done returns a channel that is closed when the node has stopped, either through
// [Node.Close] or because it failed. In the latter case [Node.Err] returns the
// cause.
func (n *Node) Done() <-chan struct{} { return n.done }

// Shutdown stops the node gracefully, and is the recommended way to stop it. It
// rejects new writes, waits until in-flight writes finish or ctx is done, and then
// calls [Node.Close]. It is idempotent and always returns nil.
func (n *Node) Shutdown(ctx context.Context) error {
	n.outbox.close(ErrClosed)
	n.outbox.drain(ctx)
	return n.Close()
}

// Close stops the node without waiting for in-flight writes; see also
// [Node.Shutdown]. It first deletes the node's [Ephemeral] items and, if the node
// is the leader, transfers leadership. Each step can take up to the election
// timeout. Pending writes fail with [ErrClosed], or with [ErrOutcomeUnknown] if
// they were already sent.
//
// Close blocks until all of the node's goroutines have exited. If the disk hangs,
// Close logs an error and returns, and the remaining goroutines exit when the disk
// responds. Close is idempotent and always returns nil; concurrent calls also block
// until the node has stopped.
func (n *Node) Close() error {
	n.outbox.close(ErrClosed)
	n.leaveSession()
	n.transferIfLeader()
	n.stop()
	return nil
}

// stop tears the node down once. Every call blocks until the teardown is complete.
func (n *Node) stop() {
	n.lifecycle.mu.Lock()
	first := !n.lifecycle.mu.ending
	n.lifecycle.mu.ending = true
	n.lifecycle.mu.Unlock()
	if first {
		if err := n.teardown(); err != nil {
			n.log.Error("member did not stop cleanly", "error", err)
		}
		n.log.Info("member stopped", "id", n.cfg.ID)
		close(n.done)
	}
	<-n.done
}

// teardown closes whatever was opened, from the outside in. The network goes first, so that no more
// entries are committed and a leader steps down. Then Raft shuts down, once its futures have
// completed, and the stores are closed. Finally it waits for the node's goroutines.
func (n *Node) teardown() error {
	n.raftLogger.quiet()
	n.lifecycle.cancel(ErrClosed)
	n.applied.close(ErrClosed)
	if n.outbox != nil {
		n.outbox.close(ErrClosed)
	}
	var problems []error
	if n.raftTransport != nil {
		problems = append(problems, n.raftTransport.Close())
	}
	if n.transport != nil {
		problems = append(problems, n.transport.Close())
	}
	problems = append(problems, n.stopRaft())
	n.lifecycle.wg.Wait()
	if n.outbox != nil {
		n.outbox.reject(func(*write) bool { return true }, ErrClosed)
	}
	return errors.Join(append(problems, n.dumpDivergence())...)
}

// stopRaft waits for pending futures, shuts Raft down and closes the stores. If Raft is blocked
// on a hung disk, stopRaft times out and the shutdown completes when the disk responds.
func (n *Node) stopRaft() error {
	ended := make(chan error, 1)
	go func() {
		var problems []error
		if n.raft != nil {
			n.awaitRaftFutures()
			problems = append(problems, n.raft.Shutdown().Error())
		}
		if n.stores != nil {
			problems = append(problems, n.stores.close())
		}
		ended <- errors.Join(problems...)
	}()
	timer := time.NewTimer(2 * n.raftStopTimeout())
	defer timer.Stop()
	select {
	case err := <-ended:
		return err
	case <-timer.C:
		return errors.New("timed out waiting for Raft to shut down: it is blocked on disk I/O")
	}
}

// awaitRaftFutures waits up to raftStopTimeout for all pending Raft futures. A leader without a network
// steps down when its lease expires, which completes them. Entries committed earlier are applied.
func (n *Node) awaitRaftFutures() {
	answered := make(chan struct{})
	go func() {
		n.lifecycle.raftWaiters.Wait()
		close(answered)
	}()
	timer := time.NewTimer(n.raftStopTimeout())
	defer timer.Stop()
	select {
	case <-answered:
	case <-timer.C:
		n.log.Warn("timed out waiting for pending Raft operations; shutting down anyway")
	}
}

// raftStopTimeout is the time allowed for Raft to complete its futures, and again to shut down: a few
// heartbeat timeouts to step down (the leader lease is half of one), plus time to sync a slow disk
// or finish a snapshot.
func (n *Node) raftStopTimeout() time.Duration {
	return 4*n.cfg.HeartbeatTimeout + 10*time.Second
}
