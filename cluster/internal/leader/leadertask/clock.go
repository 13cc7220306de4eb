// Package leadertask holds the leader's background work. It advances the replicated clock, has the
// members compare their states, raises the feature level, and tracks the voters' disk space.
package leadertask

import (
	"context"
	"time"

	"example.com/gstate/cluster/internal/shared/component"
	"example.com/gstate/cluster/internal/writes/propose"
	"example.com/gstate/fsm"
	"example.com/gstate/fsm/protocol"
)

// Ticker proposes the ticks of the replicated clock, on which leases expire.
type Ticker struct {
	component.Env
	Propose propose.Func
}

const (
	// minTickInterval is the usual minimum interval between ticks of the replicated clock.
	// Leases granted within it start together, with one log entry.
	minTickInterval = 50 * time.Millisecond
	// backlogTickInterval replaces it while fsm.State.TickBacklog holds.
	backlogTickInterval = 3 * time.Millisecond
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

// Run advances the replicated clock while this node is the leader: every second while a lease
// exists, and otherwise daily. It measures monotonic time from the start of the leadership, so time
// without a working leader is not charged to leases that could not be renewed.
func (t *Ticker) Run(ctx context.Context) { t.Leaders.WhileLeading(ctx, t.tickWhileLeading) }

// tickWhileLeading proposes ticks until ctx is done.
func (t *Ticker) tickWhileLeading(ctx context.Context) {
	due := time.NewTimer(idleTickInterval) // reused, because every commit repeats the loop
	defer due.Stop()
	for last := time.Now(); ctx.Err() == nil; {
		state, changed, err := t.Applied.Observe()
		if err != nil {
			return
		}
		due.Reset(time.Until(last.Add(tickInterval(state))))
		select {
		case <-due.C:
			last = t.tick(ctx, state, last)
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// tick proposes the time elapsed since last, and returns the new value of last.
// That time is never proposed again, even if the tick fails. tick returns once the
// tick is applied locally, because the start of leases relies on the next tick
// being measured after that (fsm/lifetime_lease.go).
func (t *Ticker) tick(ctx context.Context, state fsm.State, last time.Time) time.Time {
	if ctx.Err() != nil {
		return last // this node is no longer the leader
	}
	elapsed := time.Since(last).Truncate(time.Millisecond)
	counted := elapsed
	if state.LeaseRuns() {
		counted = min(counted, maxTickElapsed)
	}
	_, _ = t.Propose(ctx, [][]byte{protocol.EncodeTick(uint64(counted.Milliseconds()))})
	return last.Add(elapsed)
}

// tickInterval returns the time from the previous tick to the next.
func tickInterval(state fsm.State) time.Duration {
	wait, needed := state.NextTick()
	if !needed {
		return idleTickInterval
	}
	if state.TickBacklog() {
		return backlogTickInterval
	}
	milliseconds := min(wait, uint64(maxTickInterval.Milliseconds()))
	return max(minTickInterval, time.Duration(milliseconds)*time.Millisecond)
}
