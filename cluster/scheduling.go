package cluster

import (
	"context"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/cluster/internal/shared/scheduling"
	"example.com/gstate/internal/logpace"
)

// measureScheduling measures the scheduling delay, and warns of a shortage of CPU time, until the node stops.
// stretchRaft is nil on a mirror.
func (n *Node) measureScheduling(stretchRaft func(extension time.Duration)) {
	var warnings logpace.Pacer
	updated := func(extension time.Duration) {
		if stretchRaft != nil {
			stretchRaft(extension)
		}
		// The mean alone would show nothing until a long wait has ended. LongWait outlasts a single burst
		// by seconds, so it supplies only the reported figure.
		observed := max(n.scheduling.Delay(), n.scheduling.CurrentWait())
		if observed >= longDelay {
			observed = max(observed, n.scheduling.LongWait())
		}
		n.shortage.observe(observed, time.Now())
		if delay := n.shortage.delay(); delay > 0 && warnings.Due() {
			n.log.Warn("this process is short of CPU time; limit the service's concurrent computations or add CPUs; see docs/overload.md", "scheduling_delay", delay)
		}
	}
	n.tasks.Go(func(ctx context.Context) {
		n.scheduling.Run(ctx, scheduling.Hooks{Updated: updated, Stall: n.cfg.stall})
	})
}

const (
	// longDelay is the scheduling delay that counts toward a shortage. The alert GstateBusyLeader has the same threshold.
	longDelay = 25 * time.Millisecond
	// shortageAfter is well above the second for which one pause raises the mean delay.
	shortageAfter = 5 * time.Second
)

// cpuShortage decides whether a node is short of CPU time. A shortage begins when the scheduling delay has been long
// for shortageAfter more than it has been short, and ends on the opposite condition. So a load that varies counts too.
type cpuShortage struct {
	// reported is the result of delay. The other fields belong to observe.
	reported atomic.Int64
	// balance is the time with a long delay minus the time with a short one, kept between 0 and shortageAfter.
	balance time.Duration
	// observed is the time of the last observation, and long says whether its delay was long.
	observed time.Time
	long     bool
}

// delay returns the latest long delay during a shortage, and otherwise 0. It is safe for concurrent use.
func (s *cpuShortage) delay() time.Duration { return time.Duration(s.reported.Load()) }

// observe records the current scheduling delay. Calls must not overlap.
func (s *cpuShortage) observe(delay time.Duration, now time.Time) {
	// The elapsed time counts for the previous delay. Otherwise one pause would count with its whole length.
	if elapsed := now.Sub(s.observed); s.long {
		s.balance = min(s.balance+elapsed, shortageAfter)
	} else {
		s.balance = max(s.balance-elapsed, 0)
	}
	s.observed, s.long = now, delay >= longDelay
	switch {
	case s.balance == 0:
		s.reported.Store(0)
	case s.long && (s.balance == shortageAfter || s.delay() > 0):
		s.reported.Store(int64(delay.Round(time.Millisecond)))
	}
}

// serveScheduling responds to peer.KindScheduling.
func (n *Node) serveScheduling(context.Context, string, []byte) ([]byte, error) {
	return peer.EncodeNumbers(uint64(n.shortage.delay().Milliseconds())), nil
}

// askScheduling returns a member's Status.SchedulingDelay, or 0 if the member does not report it.
func (n *Node) askScheduling(ctx context.Context, id string) time.Duration {
	var milliseconds uint64
	if err := n.peers.CallNumbers(ctx, id, peer.KindScheduling, nil, &milliseconds); err != nil {
		return 0
	}
	return time.Duration(min(milliseconds, uint64(time.Hour.Milliseconds()))) * time.Millisecond
}
