package recipe

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// Election elects at most one leader among the instances of a service. Candidates
// lead in the order in which they campaigned, each until it resigns or loses its
// lease. The elected leader is unrelated to the Raft leader. An Election is safe
// for concurrent use.
type Election struct{ queue waitQueue }

// Leader describes the leader of an [Election]. The zero value means no leader.
type Leader struct {
	// Value is the value that the leader passed to [Election.Campaign].
	Value tree.Value
	// Token is the fencing token of the leader's [Leadership].
	Token uint64
}

// Leadership is held by the winner of an [Election] until it calls
// [Leadership.Resign] or loses its lease. The embedded [Held] provides its fencing
// token, context and write condition.
type Leadership struct{ *Held }

// NewElection returns the election stored at path, which must not be used for
// anything else. If the leader crashes, the next candidate takes over after about
// ttl; zero means [DefaultTTL].
//
// NewElection does not contact the cluster. It returns an error if node is nil,
// path is empty or invalid, or ttl is below [MinTTL].
func NewElection(node Node, path tree.Path, ttl time.Duration) (*Election, error) {
	l, err := newWaitQueue(node, LockAt(path), ttl, "campaign")
	if err != nil {
		return nil, err
	}
	return &Election{l}, nil
}

// Campaign blocks until this candidate is the leader or ctx is done. value
// identifies the candidate to observers, for example by name or address. ctx bounds
// only the wait, not the leadership. Retries and errors are those of [Mutex.Lock].
func (e *Election) Campaign(ctx context.Context, value any) (*Leadership, error) {
	held, err := e.queue.enter(ctx, value, exclusive)
	if err != nil {
		return nil, err
	}
	return &Leadership{held}, nil
}

// Resign cancels the leadership's context and lets the next candidate lead. It
// waits as [Held.Unlock] does, also if ctx is canceled, and returns [ErrLost] if the
// leadership had already ended. After any other error it is safe to call Resign
// again.
func (l *Leadership) Resign(ctx context.Context) error {
	return wrap("resign", l.lease.path, l.lease.release(ctx, "resign"))
}

// Leader returns the current leader; ok is false if there is none. It performs a
// linearizable read and returns that read's errors. The leader may have changed by
// the time the call returns.
func (e *Election) Leader(ctx context.Context) (leader Leader, ok bool, err error) {
	now, err := e.queue.node.Read(ctx)
	if err != nil {
		return Leader{}, false, wrap("leader", e.queue.path, err)
	}
	leader, ok = e.leaderIn(now)
	return leader, ok, nil
}

// leaderIn returns the leader according to t.
func (e *Election) leaderIn(t *tree.Tree) (Leader, bool) {
	first := e.queue.oldest(t)
	if !first.Exists() {
		return Leader{}, false
	}
	return Leader{Value: first.Value(), Token: first.Created()}, true
}

// Observe yields the current leader according to the local node, then blocks and
// yields again whenever the leader changes. It yields the zero [Leader] while there
// is none, and may skip a short-lived leader. When ctx is done or the node stops,
// it yields an error and ends.
func (e *Election) Observe(ctx context.Context) iter.Seq2[Leader, error] {
	return func(yield func(Leader, error) bool) {
		var last Leader
		first := true
		for _, err := range e.queue.node.Watch(ctx, tree.Subtree(e.queue.path), cluster.OnlyChanges()) {
			if err != nil {
				yield(Leader{}, wrap("observe", e.queue.path, err))
				return
			}
			now, _ := e.leaderIn(e.queue.node.Tree())
			if (first || now.Token != last.Token) && !yield(now, nil) {
				return
			}
			first, last = false, now
		}
	}
}

// Condition returns a write condition that is true while the leader with the given
// fencing token leads, like [Held.Condition]. Use it in the function passed to
// [Election.RunWhileLeader]. The condition is never true if that token does not lead
// according to the local node.
func (e *Election) Condition(token uint64) cluster.Condition {
	if first := e.queue.oldest(e.queue.node.Tree()); first.Exists() && first.Created() == token {
		return fence(e.queue.path.Child(first.Key()), token)
	}
	// No item is created at revision 0. The first leader's token would match the election's own path.
	return cluster.Held(e.queue.path, 0).FailWith(fmt.Errorf("%w: token %d no longer leads", ErrLost, token))
}

// RunWhileLeader campaigns with value and, once elected, calls run with the fencing
// token, which [Election.Condition] turns into a write condition.
// run's context is canceled when ctx is done or the leadership is lost, and
// run must then return promptly.
//
// If the leadership was lost, RunWhileLeader discards run's result and campaigns
// again. If run returns while still leading, RunWhileLeader resigns, waiting up to
// 1 s for that, and returns run's result. If ctx is done, it resigns and returns an
// error that wraps the cause of ctx. It also returns any error from
// [Election.Campaign].
//
// A call on the node can fail before an outage has ended the lease. RunWhileLeader therefore
// also campaigns again, and logs run's error, if that error matches [cluster.ErrNoLeader], or if
// it is a temporary [*cluster.Error], such as a timeout, and the resignation fails too.
func (e *Election) RunWhileLeader(
	ctx context.Context, value any, run func(ctx context.Context, token uint64) error,
) error {
	for {
		leadership, err := e.Campaign(ctx, value)
		if err != nil {
			return err
		}
		finished, err := leadership.run(ctx, run)
		if !finished {
			continue
		}
		if errors.Is(err, context.Cause(ctx)) || !leadership.endedByOutage(err) {
			return err
		}
		logFailure(e.queue.node, "leader is cut off from the quorum; campaigning again", e.queue.path, err)
		leadership.lease.abandon() // after a short outage, the next leader need not wait for the lease to expire
		ctxutil.Sleep(ctx, e.queue.ttl/RetriesPerTTL)
	}
}

// endedByOutage reports whether err, the result of Leadership.run, is due to an outage. A timeout can also occur
// in a healthy cluster, but the resignation has then deleted the entry.
func (l *Leadership) endedByOutage(err error) bool {
	_, ofNode := errors.AsType[*cluster.Error](err)
	return errors.Is(err, cluster.ErrNoLeader) || ofNode && transient(err) && !deleted(l.lease.node, l.lease.path, l.Token())
}

// run calls the function once and then resigns. finished is false if the leadership was lost, in which case
// the caller campaigns again.
func (l *Leadership) run(ctx context.Context, run func(context.Context, uint64) error) (finished bool, err error) {
	defer l.lease.leave(ctx, "resign") // even if run panics
	work, stop := ctxutil.Merge(ctx, l.Context())
	defer stop()
	if err = run(work, l.Token()); err != nil {
		l.lease.verify()
	}
	switch {
	case ctx.Err() != nil:
		return true, wrap("run", l.Path(), context.Cause(ctx))
	case l.Context().Err() != nil:
		return false, nil
	}
	return true, err
}
