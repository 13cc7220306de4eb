package reconfig

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
	"example.com/gstate/internal/ctxutil"
)

// One loop decides whether a running leader hands over its leadership. It does so only if the answer to
// three questions is yes, and otherwise leaves the cluster as it is:
//
//  1. Is there a Concern about this leader?
//  2. Did this node's last hand-over help, or is it long ago? See handovers.
//  3. Is there a better leader: a voter that has the log, and would win an election now with a quorum that
//     the Concern does not affect? See transfer_precheck.go.
//
// It is also a Concern that other voters would be faster; see leader_outrun.go. Without a Concern, the same loop
// moves the leadership to a better leader zone; see leader_preference.go. All
// kinds of move compare the voters by their sustained timings; see leader_speed.go.

// Concern is a reason that this node should not lead.
type Concern struct {
	// Reason is for the log.
	Reason string
	// Avoid lists the voters that must be neither the successor nor part of its quorum.
	Avoid []string
	// faster, if not nil, lists the only voters that may take over.
	faster []string
	// overloaded makes the transfer begin a pause.
	overloaded bool
}

// policyChecks is how often per election timeout the leader looks for a Concern.
const policyChecks = 4

// forcedTimeouts is the timeout of each step of a hand-over, in election timeouts. A step takes
// several round trips, so one election timeout is too short on links that are just fast enough for
// the leader to stay in office. It would then fail for as long as the Concern lasts.
const forcedTimeouts = 4

// RunLeaderPolicy hands over the leadership whenever that helps, until ctx is done. While Raft names
// this node as the leader, it calls find several times per election timeout; nil means that all is well. The
// leadership need not be established, because that too may be waiting for a disk.
func (m *Manager) RunLeaderPolicy(ctx context.Context, find func() *Concern) {
	m.Tasks.Go(m.runSampler)
	elected := time.Now()
	past, warned := handovers{least: leastPauseTimeouts * m.ElectionTimeout}, time.Time{}
	for lifecycle.AwaitTick(ctx, m.ElectionTimeout/policyChecks) {
		leader, own, changed := m.Leaders.Current()
		m.observeLeader(leader)
		if leader != m.Self {
			select {
			case <-changed:
				m.observeLeader(leader) // its zone may have been unknown before
			case <-ctx.Done():
			}
			elected = time.Now()
			continue
		}
		concern := find()
		if concern == nil {
			concern = m.outrun(own.Term)
		}
		if concern == nil {
			m.followPreference(ctx, own.Term)
		}
		if concern == nil || !past.allow(time.Now()) {
			continue
		}
		err := m.handOver(ctx, concern)
		if leader, _, _ := m.Leaders.Current(); leader != m.Self {
			if concern.overloaded {
				m.pause.begin(time.Now())
			}
			past.record(time.Now())
			m.preference.gaveUp(time.Since(elected), time.Now())
		}
		if err == nil {
			m.Log.Warn("transferred leadership", "reason", concern.Reason, "members", concern.Avoid)
			successor, _, _ := m.Leaders.Current()
			m.recordTransfer(ctx, autopilotAuthor, m.Self, successor, concern.Reason)
		} else if ctx.Err() == nil && time.Since(warned) >= time.Minute {
			warned = time.Now()
			m.Log.Warn("found no better leader", "reason", concern.Reason, "members", concern.Avoid, "error", err)
		}
	}
}

// handOver transfers leadership to a better leader. It does not wait for membership changes, which may
// themselves be waiting for a disk. A failure takes at least an election timeout.
func (m *Manager) handOver(ctx context.Context, concern *Concern) error {
	avoid, voters := concern.Avoid, m.Members.Voters()
	rest := slices.DeleteFunc(slices.Clone(voters), func(voter string) bool { return slices.Contains(avoid, voter) })
	if len(rest) <= len(voters)/2 {
		ctxutil.Sleep(ctx, m.ElectionTimeout)
		return fmt.Errorf("every quorum needs one of %q", avoid)
	}
	if concern.faster != nil {
		rest = concern.faster
	}
	err := m.transferAmong(ctx, rest, forcedTimeouts*m.ElectionTimeout, func(ctx context.Context, voter string) error {
		return m.canWin(ctx, voter, avoid)
	})
	if err == nil {
		return nil
	}
	return m.retrySlowly(ctx, err, rest, avoid, func(successor string, election time.Duration) bool {
		// The longer the election, the longer this leader must have been slow.
		recent := m.samples().since(time.Now().Add(-max(election/2, 2*sampleInterval)))
		faster := recent.count(func(s sample) bool { return 3*s.commit(successor) <= 2*s.commit(m.Self) })
		return m.CheckDisk() != nil || faster > 0 && faster == len(recent)
	})
}

// leastObservation is for how long the leader samples a preferred voter before it compares their speeds.
const leastObservation = 10 * time.Second

// bestZone returns the best leader zone with voters that are fit and fast enough to take over at the given time.
// objection says why a voter that is otherwise fit is not among them.
func (m *Manager) bestZone(at time.Time) (zone string, voters []string, objection error) {
	own := rankOf(m.leaderZones(), m.Zones.Of(m.Self))
	zone, voters = m.preference.best(at, false, func(h health) bool {
		switch w := m.samples().since(h.healthySince); {
		case h.rank >= own || len(w) == 0 || at.Sub(w[0].at) < leastObservation:
		case w[len(w)-1].members[h.id].Declines:
			objection = fmt.Errorf("%q was slow when it last led", h.id)
		case !w.holdsLease(h.id, m.HeartbeatTimeout):
			objection = fmt.Errorf("%q is too far from a quorum for the heartbeat timeout of %v", h.id, m.HeartbeatTimeout)
		case !w.keepsUp(h.id, m.Self):
			objection = fmt.Errorf("the disk, the CPU or the links of %q would make writes slower", h.id)
		default:
			return true
		}
		return false
	})
	return zone, voters, objection
}

func (m *Manager) leaderZones() (setting leaderZones) {
	setting.list, setting.version = m.Applied.State().LeaderZones()
	return setting
}

// observeLeader records the zone of leader, unless no leader is known.
func (m *Manager) observeLeader(leader string) {
	if leader == "" {
		return
	}
	if lost, stable := m.preference.observe(m.leaderZones(), m.Zones.Of(leader), time.Now()); lost != "" {
		m.Log.Info("a preferred zone has lost the leadership", "zone", lost, "must_be_healthy_for", stable)
	}
}

// lookAhead is how long the leader waits for a still better zone to become fit, which saves an election.
const lookAhead = 5 * time.Second

// followPreference transfers the leadership of term if a better zone has a voter that is fit to lead. Unlike
// a hand-over it is optional, so it yields to membership changes, and delays no later hand-over.
func (m *Manager) followPreference(ctx context.Context, term uint64) {
	zone, voters, objection := m.bestZone(time.Now())
	if len(voters) == 0 && objection != nil && m.preference.explain(time.Now()) {
		m.Log.Warn("keeping the leadership out of a preferred zone", "reason", objection)
	}
	if soon, _, _ := m.bestZone(time.Now().Add(lookAhead)); len(voters) == 0 || soon != zone {
		return
	}
	select {
	case m.changing <- struct{}{}:
		defer func() { <-m.changing }()
	default:
		return
	}
	if !m.preference.wants(zone, term, time.Now()) {
		return
	}
	var began atomic.Bool // writes are held only after a successful rehearsal
	err := m.transferAmong(ctx, voters, m.ElectionTimeout, func(ctx context.Context, voter string) error {
		err := m.canWin(ctx, voter, nil)
		began.CompareAndSwap(false, err == nil)
		return err
	})
	reason := fmt.Sprintf("zone %s is preferred", zone)
	if successor, _, _ := m.Leaders.Current(); m.Zones.Of(successor) == zone {
		m.Log.Info("transferred leadership", "reason", reason, "member", successor)
		m.recordTransfer(ctx, autopilotAuthor, m.Self, successor, reason)
	} else if ctx.Err() == nil {
		m.preference.failed(zone, began.Load(), time.Now())
		m.Log.Warn("failed to transfer leadership", "reason", reason, "error", err)
	}
}

// The pause after a hand-over doubles from leastPauseTimeouts to mostPauseTimeouts election timeouts.
const leastPauseTimeouts, mostPauseTimeouts = 15, 240

// handovers spaces a node's hand-overs. If the node leads again and has a Concern again soon after one,
// that hand-over did not help: the trouble follows the leadership, as when the leader's work is what
// slows its disk. Each election then only adds to the delay, so the pause doubles.
type handovers struct {
	least, pause time.Duration
	last         time.Time
}

// allow reports whether the pause after the last hand-over has ended.
func (h *handovers) allow(now time.Time) bool { return now.Sub(h.last) >= h.pause }

// record starts the pause after a hand-over.
func (h *handovers) record(now time.Time) {
	if helped := now.Sub(h.last) >= 2*h.pause; helped {
		h.pause = h.least
	} else {
		h.pause = min(2*h.pause, h.least*mostPauseTimeouts/leastPauseTimeouts)
	}
	h.last = now
}
