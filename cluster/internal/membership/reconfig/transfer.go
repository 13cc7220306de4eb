package reconfig

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"example.com/gstate/internal/ctxutil"
	"example.com/gstate/tree"
)

// A leader transfers leadership in these steps (Ongaro's dissertation, 3.10):
//
//  1. It finds a reachable voter that keeps up with the log, and that would win an
//     election (see transfer_precheck.go). Writes continue meanwhile.
//  2. It stops accepting writes, and waits until that voter has the whole log.
//  3. It tells the voter to start an election immediately.
//
// After an election timeout it accepts writes again, whatever the outcome, unless a Concern
// is the reason for the transfer (see forcedTimeouts) or the disks are slow (see slowelection.go).
// hashicorp/raft's own transfer is not used because it has no such bound: a second
// transfer to a member that stores nothing blocks all writes until that member
// recovers (hashicorp/raft#696).

// StepDown transfers leadership if this node is the leader. It waits at most one election timeout.
func (m *Manager) StepDown() {
	if _, own, _ := m.Leaders.Current(); own.Term == 0 || len(m.Members.Voters()) == 1 {
		return
	}
	ctx, cancel := context.WithTimeout(m.Tasks.Context(), m.ElectionTimeout)
	defer cancel()
	if err := m.TryStepDown(ctx); err != nil {
		m.Log.Warn("failed to transfer leadership", "error", err)
	}
}

// transfer transfers leadership to the voter c.Member, or to any other voter if that is empty.
func (m *Manager) transfer(ctx context.Context, c Change) error {
	if c.Member == m.Self {
		setting := m.leaderZones()
		m.preference.choose(setting, m.Raft.CurrentTerm(), m.ownTiming(false).overhead(), time.Now())
		if setting.list != "" {
			m.Log.Info("a manual transfer overrides the preferred zones", "duration", ManualLeaderTime)
		}
		return nil
	}
	voters := m.Members.Voters()
	if c.Member != "" {
		if !slices.Contains(voters, c.Member) {
			return fmt.Errorf("%w: the cluster has no voter %q", tree.ErrNotFound, c.Member)
		}
		voters = []string{c.Member}
	}
	err := m.transferAmong(ctx, voters, m.ElectionTimeout, func(ctx context.Context, voter string) error {
		if c.stopping {
			return nil
		}
		return m.canWin(ctx, voter, nil)
	})
	if err == nil || c.stopping {
		return err
	}
	return m.retrySlowly(ctx, err, voters, nil, func(string, time.Duration) bool { return true })
}

// finishManualTransfer records a transfer that a caller has requested. It repeats the request to the new
// leader, which otherwise could not tell the transfer from an election.
func (m *Manager) finishManualTransfer(ctx context.Context, author, from, to string) {
	m.recordTransfer(ctx, author, from, to, "")
	ctx, cancel := context.WithTimeout(ctx, forcedTimeouts*m.ElectionTimeout)
	defer cancel()
	for attempt := 0; ctx.Err() == nil; attempt++ {
		if _, err := m.changeAt(ctx, to, Change{Action: Transfer, Member: to}); err == nil {
			return
		}
		m.Leaders.Backoff(ctx, attempt)
	}
}

// transferAmong transfers leadership to the first of the voters that keeps up with the log and is
// suitable. timeout limits both the wait for the log and the time without writes.
func (m *Manager) transferAmong(ctx context.Context, voters []string, timeout time.Duration, suitable func(ctx context.Context, voter string) error) error {
	successor, err := m.successor(ctx, voters, timeout, suitable)
	if err != nil {
		return err
	}
	return m.yieldWithin(ctx, successor, timeout)
}

// yieldWithin calls Yield with a timeout.
func (m *Manager) yieldWithin(ctx context.Context, successor string, timeout time.Duration) (err error) {
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	if err = m.Yield(attempt, successor); err != nil {
		// Let writes proceed for a while before the next attempt blocks them again.
		leading, cancel := m.Leaders.WhileLeader(ctx, m.Self)
		defer cancel()
		ctxutil.Sleep(leading, m.ElectionTimeout)
	}
	return err
}

// headStartShare is the part of the election timeout for which a suitable voter waits for a preferred one.
const headStartShare = 10

// favorites returns those candidates that have been about as fast as any other, and among those, the ones
// in the best leader zone, or else those near the clients.
func (m *Manager) favorites(candidates []string) []string {
	w := m.samples()
	fast := slices.DeleteFunc(slices.Clone(candidates), func(id string) bool {
		return slices.ContainsFunc(candidates, func(other string) bool { return !w.keepsUp(id, other) })
	})
	if _, preferred := m.preference.best(time.Now(), true, func(h health) bool { return slices.Contains(fast, h.id) }); len(preferred) > 0 {
		return preferred
	}
	return w.nearClients(fast)
}

// successor returns the first of the voters to store this node's current last entry and be suitable.
// The favorites get a head start, whatever the reason for the transfer.
func (m *Manager) successor(ctx context.Context, voters []string, timeout time.Duration, suitable func(ctx context.Context, voter string) error) (string, error) {
	ctx, cancel := m.Leaders.WhileLeader(ctx, m.Self)
	defer cancel()
	paced, stop := context.WithTimeout(ctx, m.ElectionTimeout)
	defer stop()
	storing, stop := context.WithTimeout(ctx, timeout)
	defer stop()
	goal := m.Raft.LastIndex()
	others := slices.DeleteFunc(slices.Clone(voters), func(voter string) bool { return voter == m.Self })
	preferred := m.favorites(others)
	var unsuitable atomic.Pointer[error]
	voter, ok := m.Peers.First(ctx, others, func(ctx context.Context, voter string) error {
		if err := m.canStore(storing, voter, goal); err != nil {
			return err
		}
		err := suitable(ctx, voter)
		if err != nil {
			unsuitable.Store(&err)
		} else if len(preferred) > 0 && !slices.Contains(preferred, voter) {
			ctxutil.Sleep(ctx, m.ElectionTimeout/headStartShare)
		}
		return err
	})
	if ok {
		return voter, nil
	}
	<-paced.Done() // so that a retry comes no sooner than after an election timeout
	if err := unsuitable.Load(); err != nil {
		return "", *err
	}
	if len(others) == 1 {
		return "", fmt.Errorf("%q is unreachable, or has not stored entry %d: %w", others[0], goal, context.Cause(paced))
	}
	return "", fmt.Errorf("no other voter is reachable and has stored entry %d: %w", goal, context.Cause(paced))
}

// Yield performs steps 2 and 3, and waits until another member leads.
func (m *Manager) Yield(ctx context.Context, successor string) error {
	leading, cancel := m.Leaders.WhileLeader(ctx, m.Self)
	defer cancel()
	// The wait is bounded because the pending writes may be blocked on this node's own disk.
	release := sync.OnceFunc(m.Proposer.Hold(leading, m.ElectionTimeout/4))
	defer release()
	if err := m.Followers.AwaitStored(leading, successor, m.Raft.LastIndex()); err != nil {
		return fmt.Errorf("%q has not stored the last entries: %w", successor, err)
	}
	m.Tasks.Go(func(context.Context) {
		if err := m.Followers.AskToCampaign(successor); err != nil {
			m.Log.Debug("leadership transfer target did not respond", "member", successor, "error", err)
		}
	})
	// This node may be elected again before it sees another leader, and must then accept writes.
	<-leading.Done()
	release()
	return m.Leaders.AwaitOther(ctx)
}

// TryStepDown makes one attempt to transfer leadership to any other voter, for a node that is about to stop.
// It fails if this node is not the leader. It does not rehearse the election, which follows in any case.
func (m *Manager) TryStepDown(ctx context.Context) error {
	_, err := m.changeAsLeader(ctx, Change{Action: Transfer, stopping: true})
	return err
}
