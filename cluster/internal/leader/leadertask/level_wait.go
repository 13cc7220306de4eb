package leadertask

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"example.com/gstate/cluster/internal/shared/errs"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// A node that has just started, or is cut off, may have a lower level than its cluster. A call
// therefore fails with ErrLevel only after a linearizable read, and otherwise reports the outage.

var errUnconfirmed = fmt.Errorf("%w: timed out waiting for a leader to confirm the cluster's feature level", errs.ErrNoLeader)

// Writable reports whether this node has applied a raise to protocol.MinLevel or above. It does not block.
func (r *Raiser) Writable() bool { return r.Applied.Level() >= protocol.MinLevel }

// AwaitWritable waits until Writable is true, ctx is done, or the node stops. The error matches ErrNotReady
// if this node cannot store entries, or Report has found a member that is too old. Any other delay is that of an outage.
func (r *Raiser) AwaitWritable(ctx context.Context) error {
	if r.Writable() {
		return nil
	}
	_, err := r.Applied.Await(ctx, func(s fsm.State) bool { return s.Level >= protocol.MinLevel })
	if err == nil || errors.Is(err, errs.ErrClosed) {
		return err
	}
	reason, timedOut := r.Err(), errors.Is(err, errs.ErrNoLeader)
	held := reason != nil && r.HeldBack() != "" && r.knowsLevel()
	disk := r.checkDisk()
	if disk != nil { // ErrBusy is the error of every write on such a node, and the recipes retry it
		reason, held = fmt.Errorf("%w: %w: %w", errs.ErrNotReady, errs.ErrBusy, disk), true
	}
	switch {
	case held && timedOut:
		return reason // the cause of a write's timeout would mislead
	case held:
		return fmt.Errorf("%w: %w", reason, err)
	case timedOut:
		return err
	}
	return r.Leaders.ExplainWait(err)
}

// Err returns why this node is not ready although it has caught up, or nil if Writable is true. It does not block.
func (r *Raiser) Err() error {
	level := r.Applied.Level()
	if level >= protocol.MinLevel {
		return nil
	}
	reason := cmp.Or(r.HeldBack(), "waiting for the leader to raise it")
	return fmt.Errorf("%w: the cluster is at feature level %d, and this release needs level %d: %s", errs.ErrNotReady, level, protocol.MinLevel, reason)
}

// Await waits for a leader, and then until the cluster has protocol.MinLevel and the level that a write needs, each for up to Config.LeaderWait.
// Below protocol.MinLevel it fails as AwaitWritable does. From there on, it fails with ErrLevel immediately if a member does
// not support the level or Raiser.Check fails, and at the end of the wait if an unreachable member holds the level back.
func (r *Raiser) Await(ctx context.Context, level protocol.Level) error {
	if r.Applied.Level() >= max(level, protocol.MinLevel) {
		return nil
	}
	err := r.awaitLeader(ctx)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, r.LeaderWait, errUnconfirmed)
	defer cancel()
	err = r.AwaitWritable(ctx)
	if err != nil || r.Applied.Level() >= level {
		return err
	}
	if reached, err := r.confirm(ctx, level); reached || err != nil {
		return err
	}
	return r.awaitRaise(ctx, level)
}

// awaitLeader has its own timeout, because a leader that was elected just in time still has to raise the level.
func (r *Raiser) awaitLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeoutCause(ctx, r.LeaderWait, errUnconfirmed)
	defer cancel()
	_, err := r.Leaders.Await(ctx)
	if err == nil || errors.Is(err, errs.ErrNoLeader) {
		return err
	}
	return r.Leaders.ExplainWait(err)
}

// knowsLevel reports whether this node has caught up with a leader.
func (r *Raiser) knowsLevel() bool { return !r.Applied.IsBehind() && r.Leaders.HasLeader() }

// confirm catches up with the leader, and reports whether the cluster has reached level.
func (r *Raiser) confirm(ctx context.Context, level protocol.Level) (reached bool, _ error) {
	err := r.CatchUp(ctx)
	if r.Applied.Level() >= level {
		return true, nil
	} else if errors.Is(err, errUnconfirmed) && !errors.Is(err, errs.ErrNotReady) {
		return false, errUnconfirmed // err may say "no leader" twice
	}
	return false, err
}

// awaitRaise waits for the leader to raise the level, unless the leader is known not to.
func (r *Raiser) awaitRaise(ctx context.Context, level protocol.Level) error {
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
		case held == nil, !r.Leaders.HasLeader():
			return r.Leaders.ExplainWait(err)
		}
	}
	if r.Applied.Level() >= level {
		return nil
	}
	return fmt.Errorf("%w: the cluster stays at feature level %d until all members support level %d: %w", errs.ErrLevel, r.Applied.Level(), level, held)
}
