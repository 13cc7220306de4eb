package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/internal/errtext"
	"example.com/gstate/tree"
)

// Tree returns this node's current state as an immutable, consistent tree, which
// can be kept and read without locks. It never blocks or fails, even without a
// leader or after Close. The tree includes every write that has returned on this
// node, but may lag behind other nodes; use [Node.Read] for a linearizable read.
//
// A member that restarts in a working cluster has caught up when [Open] returns, unless that takes
// more than 5 s. Until a node has caught up, the tree is an earlier committed revision.
// [Node.WaitReady] waits for that moment, and [Node.ReadLocal] fails before it.
//
// A member that restarts without a quorum has its stored state: after a clean stop, all that it had applied, and after a
// crash of its process, all but about the last second. After a power loss, the state is as recent as the operating
// system's last flush. A member without a data directory has only its last snapshot, unless it has
// [Config].ServeWithoutQuorum or runs in package clustertest.
func (n *Node) Tree() *tree.Tree { return n.applied.Tree() }

// ReadLocal is like [Node.Tree], but fails with [ErrNotReady] until the node has
// caught up: it has applied every write that was acknowledged before [Open].
// Catching up needs a quorum once. It has happened when [Node.WaitReady],
// [Node.Read] or a write has succeeded on this node. From then on ReadLocal never
// fails, even without a quorum or after Close. It never blocks.
//
// A member with stored state waits in Open until it has caught up, for at most 5 s. It stops waiting once it finds
// that no quorum is running, which takes at most 1 s, so one goroutine can open several members in turn. A single voter
// has normally caught up too when Open returns. Until the node has caught up, the other calls behave as follows:
//
//   - The local reads of a [Ref], [Map], [Group] or [Setting] fail with ErrNotReady.
//   - [Node.ReadAt] and every watch wait. If the context ends first, the error matches ErrNotReady.
//   - [Node.Backup] waits up to [Config].LeaderWait, and then fails with ErrNotReady.
//   - [View.Get] waits until the node has caught up, or the view or the node is closed.
//   - [Node.Tree], [Node.Eval], [Node.Lease], [Node.Quotas] and [Node.Settings] cannot fail and never wait. They show
//     an earlier committed revision, which is empty on a new member.
//
// With [Config].ServeWithoutQuorum, if a restarted member cannot catch up during Open, ReadLocal, the
// other local reads and watches start from its stored state, which may be old.
func (n *Node) ReadLocal() (*tree.Tree, error) {
	if !n.serving() {
		return nil, &Error{Operation: errtext.Read, Err: errNotCaughtUp}
	}
	return n.Tree(), nil
}

var errNotCaughtUp = fmt.Errorf("%w: this node has not caught up with the cluster since it started", ErrNotReady)

// serving reports whether this node may serve local reads.
func (n *Node) serving() bool {
	return n.isCaughtUp() || n.hasStoredState.Load() && !n.applied.Withheld()
}

func (n *Node) isCaughtUp() bool { return !n.applied.IsBehind() }

// awaitServing waits until this node may serve local reads.
func (n *Node) awaitServing(ctx context.Context) error { return n.awaitStart(ctx, n.serving) }

// awaitStart waits for a condition that is true at the latest when this node has caught up.
func (n *Node) awaitStart(ctx context.Context, done func() bool) error {
	if done() {
		return nil
	}
	_, err := n.applied.Await(ctx, func(fsm.State) bool { return done() })
	if err == nil || errors.Is(err, ErrClosed) {
		return err
	}
	return fmt.Errorf("%w: %w", errNotCaughtUp, n.leaders.ExplainWait(err))
}

// ReadAt blocks until this node has caught up (see [Node.ReadLocal]) and reached at
// least the given revision, and returns its current tree. Use it to read a
// write made on another node; [Node.TreeAt] reads an exact revision. If ctx is done
// or the node is closed first, the error matches the cause of ctx or [ErrClosed].
// If the node had not caught up when ctx was done, it also matches [ErrNotReady],
// and [ErrNoLeader] if no leader was known.
func (n *Node) ReadAt(ctx context.Context, revision uint64) (*tree.Tree, error) {
	if err := n.awaitServing(ctx); err != nil {
		return nil, &Error{Operation: errtext.Read, Err: err}
	}
	if t := n.Tree(); t.Revision() >= revision {
		return t, nil
	}
	began := time.Now()
	state, err := n.applied.Await(ctx, func(s fsm.State) bool { return s.Tree.Revision() >= revision })
	if err != nil {
		err = fmt.Errorf("waiting for revision %d: %w", revision, n.explainUnreached(err, revision, began))
		return nil, &Error{Operation: errtext.Read, Revision: state.Tree.Revision(), Err: err}
	}
	return state.Tree, nil
}

// Read performs a linearizable read on any node: the returned tree includes every
// write that was acknowledged, on any node, before the call. It costs one round of
// messages to a quorum, which concurrent reads share.
//
// Read blocks until it succeeds, ctx is done or the node is closed. The error
// matches the cause of ctx or [ErrClosed], and also [ErrNoLeader] if no leader was
// known.
func (n *Node) Read(ctx context.Context) (*tree.Tree, error) {
	if err := n.firstRestore.Await(ctx); err != nil {
		return nil, &Error{Operation: errtext.Read, Err: err}
	}
	if err := n.reads.Await(ctx); err != nil {
		return nil, &Error{Operation: errtext.Read, Err: err}
	}
	return n.Tree(), nil
}

// ReadWithin performs a read with bounded staleness: the returned tree includes
// every write that was acknowledged more than staleness ago. It returns immediately
// if a linearizable read on this node has confirmed that recently enough, and
// otherwise blocks and fails as [Node.Read] does. Frequent calls therefore cost one
// round of messages per staleness interval. With a staleness of 0 it is the same as
// Read.
func (n *Node) ReadWithin(ctx context.Context, staleness time.Duration) (*tree.Tree, error) {
	if state, ok := n.reads.Recent(staleness); ok && (state.Tree.Revision() > 0 || n.cfg.Backups.RestoreFrom == nil) {
		return state.Tree, nil
	}
	return n.Read(ctx)
}
