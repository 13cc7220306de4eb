package cluster

import (
	"context"
	"time"

	"example.com/gstate/fsm"
	"example.com/gstate/tree"
)

const (
	// minTickInterval is the minimum interval between ticks of the replicated clock.
	// Leases granted within it start together, with one log entry.
	minTickInterval = 50 * time.Millisecond
	// maxTickInterval is the maximum interval while any lease exists. A leader change
	// loses the time since the last tick.
	maxTickInterval = time.Second
	// maxTickElapsed is the most time that one tick counts while a lease runs. Any excess
	// means that the leader was paused or could not write, so that nobody could
	// renew a lease, or that its clock jumped.
	maxTickElapsed = 2 * maxTickInterval
	// idleTickInterval is the interval while no lease exists; abandoned sessions expire
	// after a day or two. More frequent ticks would each cost an idle cluster an
	// age-triggered snapshot.
	idleTickInterval = 24 * time.Hour
)

// clockLoop advances the replicated clock while this node is the leader: every second while a lease
// exists, and otherwise daily. It measures monotonic time from the start of the leadership, so time
// without a working leader is not charged to leases that could not be renewed.
//
// A deposed node can briefly still appear to be the leader, because Raft steps down only after it
// has written the new leader's entries.
func (n *Node) clockLoop(ctx context.Context) {
	for ctx.Err() == nil {
		leader, own, changed := n.leadership.current()
		if own.term > 0 && leader == n.cfg.ID {
			n.tickWhileLeading(ctx, changed)
			continue
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// tickWhileLeading proposes ticks until leadership changes or ctx is done.
func (n *Node) tickWhileLeading(ctx context.Context, changed <-chan struct{}) {
	ctx, cancel := n.leadership.whileLeads(ctx, n.cfg.ID)
	defer cancel()
	for last := time.Now(); ; {
		state, news, err := n.applied.Observe()
		if err != nil {
			return
		}
		due, stop := tickDue(state, last)
		select {
		case <-due:
			last = n.tick(ctx, state, last)
		case <-news:
		case <-changed:
			err = errLeaderChanged
		case <-ctx.Done():
			err = context.Cause(ctx)
		}
		stop()
		if err != nil {
			return
		}
	}
}

// tick proposes the time elapsed since last, and returns the new value of last.
// That time is never proposed again, even if the tick fails. tick returns once the
// tick is applied locally, because the start of leases relies on the next tick
// being measured after that (fsm/lease.go).
func (n *Node) tick(ctx context.Context, state fsm.State, last time.Time) time.Time {
	if ctx.Err() != nil {
		return last // this node is no longer the leader
	}
	elapsed := time.Since(last).Truncate(time.Millisecond)
	counted := elapsed
	if state.LeaseRuns() {
		counted = min(counted, maxTickElapsed)
	}
	_, _ = n.proposer.propose(ctx, [][]byte{fsm.EncodeTick(uint64(counted.Milliseconds()))})
	return last.Add(elapsed)
}

// tickDue returns a channel that fires when the next tick is due. last is the time
// of the previous tick.
func tickDue(state fsm.State, last time.Time) (due <-chan time.Time, stop func()) {
	pause := idleTickInterval
	if wait, needed := state.NextTick(); needed {
		milliseconds := min(wait, uint64(maxTickInterval.Milliseconds()))
		pause = max(minTickInterval, time.Duration(milliseconds)*time.Millisecond)
	}
	timer := time.NewTimer(time.Until(last.Add(pause)))
	return timer.C, func() { timer.Stop() }
}

// Lease returns the remaining TTL of the item at path, according to this node's
// copy of the replicated clock. ok is false if the item has no lease. The item may
// live slightly longer; see [Expire]. Lease does not block.
func (n *Node) Lease(path tree.Path) (left time.Duration, ok bool) {
	milliseconds, ok := n.applied.State().Lease(path)
	return time.Duration(milliseconds) * time.Millisecond, ok
}
