package leadership

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/errs"
	"example.com/gstate/cluster/internal/lifecycle"
)

// Await waits until a leader is known and returns its ID. If ctx is done, it returns the cause.
func (t *Tracker) Await(ctx context.Context) (leader string, err error) {
	err = t.awaitChange(ctx, func(id string) bool {
		leader = id
		return id != ""
	})
	return leader, err
}

// AwaitOther waits until a member other than this node is the known leader.
func (t *Tracker) AwaitOther(ctx context.Context) error {
	return t.awaitChange(ctx, func(id string) bool { return id != "" && id != t.opt.Self })
}

// awaitChange waits until done accepts the leader. A done context takes precedence,
// because callers rely on the error to leave their retry loops.
func (t *Tracker) awaitChange(ctx context.Context, done func(leader string) bool) error {
	for ctx.Err() == nil {
		leader, _, changed := t.Current()
		if done(leader) {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return context.Cause(ctx)
}

// ErrNotLeading is returned by a node that is not an established leader.
var ErrNotLeading = errors.New("this node is not the leader, or has not applied the first entry of its term")

// errLeaderChanged cancels a request whose target is no longer the known leader.
var errLeaderChanged = errors.New("the leader has changed")

// WhileLeader returns a context that is also canceled as soon as id is no longer the
// known leader. Without it, a request to a partitioned or paused leader would hang.
func (t *Tracker) WhileLeader(ctx context.Context, id string) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.leader != id {
		cancel(errLeaderChanged)
	}
	stop := context.AfterFunc(t.mu.leaderCtx, func() { cancel(errLeaderChanged) })
	return ctx, func() { stop(); cancel(nil) }
}

// AwaitBriefly is like Await, but fails with ErrNoLeader after Options.LeaderWait.
func (t *Tracker) AwaitBriefly(ctx context.Context) (string, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, t.opt.LeaderWait, fmt.Errorf("%w for %v", errs.ErrNoLeader, t.opt.LeaderWait))
	defer cancel()
	return t.Await(ctx)
}

// AwaitEstablished waits until this node, as the leader, has applied all earlier commits. It fails
// with raft.ErrNotLeader if this node is not the leader.
func (t *Tracker) AwaitEstablished(ctx context.Context) error {
	var leader string
	var term uint64
	err := t.awaitChange(ctx, func(string) bool {
		leader, term, _ = t.Leader()
		return leader != t.opt.Self || term > 0
	})
	if err == nil && leader != t.opt.Self {
		return raft.ErrNotLeader
	}
	return err
}

// AwaitLoss blocks until the node has had no leader for limit, ctx is done
// or the node stops, and returns the reason.
func (t *Tracker) AwaitLoss(ctx context.Context, limit time.Duration) error {
	for {
		leader, _, changed := t.Current()
		var expired <-chan time.Time
		if leader == "" {
			elapsed := t.Leaderless()
			if elapsed >= limit {
				return fmt.Errorf("%w for %v: this node may be partitioned from the quorum", errs.ErrNoLeader, elapsed.Round(100*time.Millisecond))
			}
			expired = time.After(limit - elapsed)
		}
		select {
		case <-changed:
		case <-expired:
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-t.opt.Tasks.Context().Done():
			return context.Cause(t.opt.Tasks.Context())
		}
	}
}

// HasLeader reports whether a leader is known.
func (t *Tracker) HasLeader() bool {
	leader, _, _ := t.Current()
	return leader != ""
}

// ExplainWait adds ErrNoLeader, or else the obstacle, to the cause of a failed wait if no leader is known.
func (t *Tracker) ExplainWait(cause error) error {
	if t.HasLeader() {
		return cause
	}
	if t.opt.Obstacle != nil {
		if obstacle := t.opt.Obstacle(); obstacle != nil {
			return fmt.Errorf("%w: %w: %w", errs.ErrNotReady, obstacle, cause)
		}
	}
	return fmt.Errorf("%w: %w", errs.ErrNoLeader, cause)
}

// The delay between attempts doubles from minBackoff up to maxBackoff.
const (
	minBackoff = 5 * time.Millisecond
	maxBackoff = 250 * time.Millisecond
)

// Backoff waits before a retry. A leader change ends the wait early.
func (t *Tracker) Backoff(ctx context.Context, attempt int) {
	_, _, changed := t.Current()
	select {
	case <-time.After(min(minBackoff<<min(attempt, 10), maxBackoff)):
	case <-changed:
	case <-ctx.Done():
	}
}

// Retry calls try with the current leader, and backs off, until try returns true or ctx is done.
func (t *Tracker) Retry(ctx context.Context, try func(leader string) (done bool)) error {
	for attempt := 0; ; attempt++ {
		leader, err := t.Await(ctx)
		if err != nil || try(leader) {
			return err
		}
		t.Backoff(ctx, attempt)
	}
}

// WhileLeading calls run each time this node becomes the established leader, until ctx is done.
// run's context is canceled when that leadership ends.
func (t *Tracker) WhileLeading(ctx context.Context, run func(ctx context.Context)) {
	for ctx.Err() == nil {
		t.mu.Lock()
		established := t.mu.leader == t.opt.Self && t.mu.established.Term > 0
		leaderCtx, changed := t.mu.leaderCtx, t.mu.changed.Wait()
		t.mu.Unlock()
		if established {
			// Deriving it from leaderCtx cancels it before any waiter learns of the change.
			leading, cancel := context.WithCancel(leaderCtx)
			stop := context.AfterFunc(ctx, cancel)
			run(leading)
			stop()
			cancel()
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// Every calls run at each interval at which this node is the established leader, until ctx is
// done. run's context is canceled when that leadership ends.
func (t *Tracker) Every(ctx context.Context, interval time.Duration, run func(ctx context.Context)) {
	for lifecycle.Sleep(ctx, interval) {
		if _, term, _ := t.Leader(); term > 0 {
			leading, cancel := t.WhileLeader(ctx, t.opt.Self)
			run(leading)
			cancel()
		}
	}
}
