package leadertask

import (
	"context"
	"errors"
	"fmt"
	"time"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
)

// A node that has just started, or is cut off, may have a lower level than its cluster. A call
// therefore fails with ErrLevel only after a linearizable read, and otherwise reports the outage.

var errUnconfirmed = fmt.Errorf("%w: timed out waiting for a leader to confirm the cluster's feature level", errs.ErrNoLeader)

// Await waits, for up to Config.LeaderWait, until the cluster has the feature level that a write needs.
// It fails with ErrLevel immediately if a member does not support the level or Raiser.Check fails,
// and at the end of the wait if an unreachable member holds the level back.
func (r *Raiser) Await(ctx context.Context, level fsm.Level) error {
	if r.Applied.Level() >= level {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, r.LeaderWait, errUnconfirmed)
	defer cancel()
	if reached, err := r.confirm(ctx, level); reached || err != nil {
		return err
	}
	return r.awaitRaise(ctx, level)
}

// Require is like Await, but waits only for the first raise of a new cluster, so that the
// caller has time to do without the feature. feature names it in the error.
func (r *Raiser) Require(ctx context.Context, level fsm.Level, feature string) error {
	if r.Applied.Level() >= level {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, r.LeaderWait, errUnconfirmed)
	defer cancel()
	if reached, err := r.confirm(ctx, level); reached || err != nil {
		return err
	}
	if r.isNew() {
		if err := r.awaitRaise(ctx, level); !errors.Is(err, errs.ErrLevel) {
			return err
		}
	}
	return r.refuseBelow(level, feature)
}

// Precheck is like Require, but does not block. It succeeds if this node does not know the level yet.
func (r *Raiser) Precheck(level fsm.Level, feature string) error {
	if !r.knowsLevel() {
		return nil
	}
	return r.refuseBelow(level, feature)
}

// knowsLevel reports whether this node has caught up with a cluster that is past its first raise.
func (r *Raiser) knowsLevel() bool { return !r.Applied.IsBehind() && !r.isNew() }

func (r *Raiser) refuseBelow(level fsm.Level, feature string) error {
	current := r.Applied.Level()
	if current >= level {
		return nil
	}
	reason := r.HeldBack()
	if reason == "" {
		reason = "upgrade and start all members"
	}
	return fmt.Errorf("%w: %s needs feature level %d, and the cluster is at level %d; %s", errs.ErrLevel, feature, level, current, reason)
}

// confirm catches up with the leader, and reports whether the cluster has reached level.
func (r *Raiser) confirm(ctx context.Context, level fsm.Level) (reached bool, _ error) {
	err := r.CatchUp(ctx)
	if r.Applied.Level() >= level {
		return true, nil
	} else if errors.Is(err, errUnconfirmed) && !errors.Is(err, errs.ErrNotReady) {
		return false, errUnconfirmed // err may say "no leader" twice
	}
	return false, err
}

// awaitRaise waits for the leader to raise the level, unless the leader is known not to.
func (r *Raiser) awaitRaise(ctx context.Context, level fsm.Level) error {
	members, err := r.pollLevels(ctx)
	if err != nil {
		return err
	}
	held := checkLevelSupport(members, level)
	if held == nil {
		if err := r.check(ctx); err != nil && r.Applied.Level() < level {
			return fmt.Errorf("%w: the cluster stays at feature level %d instead of %d, so that its members can return to the previous release: %w", errs.ErrLevel, r.Applied.Level(), level, err)
		}
	}
	if held == nil || errors.Is(held, errUnreachable) {
		switch _, err := r.Applied.Await(ctx, func(s fsm.State) bool { return s.Level >= level }); {
		case err == nil, errors.Is(err, errs.ErrClosed):
			return err
		case held == nil, r.isNew(), !r.Leaders.HasLeader():
			return r.Leaders.ExplainWait(err)
		}
	}
	if r.Applied.Level() >= level {
		return nil
	}
	return fmt.Errorf("%w: the cluster stays at feature level %d until all members support level %d: %w", errs.ErrLevel, r.Applied.Level(), level, held)
}

// firstRaiseTime is how long a new leader is given to raise the feature level.
const firstRaiseTime = 500 * time.Millisecond

// Initialized returns the cluster's feature level. Level 0 usually means that the
// cluster or the node has just started, so it first waits for a leader, for up to
// Config.LeaderWait, and for that leader's firstRaiseTime.
func (r *Raiser) Initialized(ctx context.Context) fsm.Level {
	if level := r.Applied.State().Level; level > 0 {
		return level
	}
	ctx, cancel := context.WithTimeout(ctx, r.LeaderWait)
	defer cancel()
	defer context.AfterFunc(r.Tasks.Context(), cancel)()
	if _, err := r.Leaders.Await(ctx); err == nil {
		wait := firstRaiseTime
		if r.isNew() {
			wait += r.Peers.Timeout // the leader's poll waits this long for a member that has not started
		}
		ctx, cancel := context.WithTimeout(ctx, wait-r.Leaders.SinceChange())
		defer cancel()
		_, _ = r.Applied.Await(ctx, func(s fsm.State) bool { return s.Level > 0 })
	}
	return r.Applied.State().Level
}
