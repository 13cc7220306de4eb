package cluster

import (
	"context"
	"iter"
	"time"

	"example.com/gstate/internal/ctxutil"
)

// Leader describes the cluster's leader as seen by one node.
type Leader struct {
	// ID is the leader's ID, or empty if no leader is known.
	ID string
	// Term is non-zero only if the observing node is itself the leader and has
	// applied all earlier commits. It is then the Raft term, which is higher for
	// each successive leader.
	Term uint64
}

// Leader returns the ID of the leader known to this node. ok is false if no leader
// is known. It does not block.
func (n *Node) Leader() (id string, ok bool) {
	leader, _, _ := n.leaders.Current()
	return leader, leader != ""
}

// ObserveLeader returns an iterator that yields the current leader immediately and
// then after each change. Brief intermediate states may be skipped, but the latest
// state never is. Any number of loops may run concurrently. The iterator blocks
// between changes; when ctx is done or the node is closed, it yields a final
// [*Error].
func (n *Node) ObserveLeader(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last Leader
		for first := true; ; first = false {
			now, changed := n.leader()
			if (first || now != last) && !yield(now, nil) {
				return
			}
			last = now
			var ended error
			select {
			case <-changed:
			case <-ctx.Done():
				ended = context.Cause(ctx)
			case <-n.tasks.Context().Done():
				ended = context.Cause(n.tasks.Context())
			}
			if ended != nil {
				yield(Leader{}, &Error{Operation: "observe leader", Err: ended})
				return
			}
		}
	}
}

// WhileLeading calls run each time this node becomes the Raft leader. Use it for
// work that one node does for the whole cluster, such as cleanup. run starts after
// the node has applied all earlier commits, and receives the Raft term. Its context
// is canceled when ctx is done, leadership is lost or the node is closed. run must
// then return promptly, because it is not called again until it has.
//
// WhileLeading blocks until run returns while the node is still the leader, and
// returns run's result. If ctx is done or the node is closed first, it returns an
// [*Error] with the cause. It may be called any number of times.
//
// Mutual exclusion is not guaranteed: a partitioned or paused leader learns late
// that it was deposed, and its run can briefly overlap with its successor's. A
// leader that is cut off cancels run after [Config].HeartbeatTimeout, or up to 2 s
// later if its process is overloaded; run itself may then wait for a CPU. Guard
// writes to the tree with a [Condition]. For external systems, use the term as a
// fencing token: they must reject a term lower than the highest they have seen.
//
// The Raft leader is the busiest node, and changes whenever the cluster needs it
// to. A leader whose CPU or disk is much slower than another voter's normally hands
// over, but not while run is running, because run may be the cause. To elect a
// leader among the service's own candidates, with a lease and a fencing token for
// writes, use recipe.Election.
func (n *Node) WhileLeading(ctx context.Context, run func(ctx context.Context, term uint64) error) error {
	for leader, err := range n.ObserveLeader(ctx) {
		if err != nil {
			return err
		}
		if leader.Term == 0 {
			continue
		}
		if finished, err := n.runInTerm(ctx, leader, run); finished {
			return err
		}
	}
	return nil // not reached: ObserveLeader always ends with an error
}

// runInTerm calls run for one term in which this node is the leader. finished is false if run was
// skipped or its context was canceled.
func (n *Node) runInTerm(ctx context.Context, own Leader, run func(context.Context, uint64) error) (finished bool, err error) {
	ctx, stop := n.leaders.WhileLeader(ctx, own.ID)
	defer stop()
	defer context.AfterFunc(n.tasks.Context(), stop)()
	if now, _ := n.leader(); now != own {
		return false, nil // ctx may belong to a later term
	}
	n.leaderWork.Add(1)
	defer n.leaderWork.Add(-1)
	err = run(ctx, own.Term)
	return ctx.Err() == nil, err
}

// leader returns the current leader, and a channel that is closed when it changes.
func (n *Node) leader() (Leader, <-chan struct{}) {
	id, term, changed := n.leaders.Leader()
	return Leader{ID: id, Term: term}, changed
}

// leaderlessTimeouts is how many election timeouts a watch with RequireLeader
// tolerates without a leader, so that an ordinary election does not end it.
const leaderlessTimeouts = 3

// RequireLeader ends a watch with [ErrNoLeader] once this node has had no leader
// for three times [Config].ElectionTimeout, like etcd's WithRequireLeader. The
// first event waits for a leader, up to the same limit. That limit never grows, but
// an overloaded node takes a few seconds longer to notice that it has no leader.
//
// Without this option, a watch on a node that is partitioned from the quorum
// yields neither events nor an error until the partition heals.
func RequireLeader() WatchOption { return func(o *watchOptions) { o.requireLeader = true } }

// runWithLeader is like run, but ends as RequireLeader describes.
func (n *Node) runWithLeader(ctx context.Context, run func(context.Context) error) error {
	loss := n.leaderLoss.Next(n.leaders, n.leaderlessLimit())
	ctx, cancel := ctxutil.Merge(ctx, loss)
	defer cancel()
	if _, err := n.leaders.Await(ctx); err != nil {
		return err
	}
	return run(ctx)
}

// leaderlessLimit is how long a watch with RequireLeader lasts without a leader.
func (n *Node) leaderlessLimit() time.Duration { return leaderlessTimeouts * n.cfg.ElectionTimeout }
