package reconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
	"example.com/gstate/tree"
)

// A leader transfers leadership in these steps (Ongaro's dissertation, 3.10):
//
//  1. It finds a reachable voter that keeps up with the log. Writes continue
//     meanwhile.
//  2. It stops accepting writes, and waits until that voter has the whole log.
//  3. It tells the voter to start an election immediately.
//
// After an election timeout it accepts writes again, whatever the outcome, unless a bad disk
// is the reason for the transfer (see ForceStepDown).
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

// transfer transfers leadership to the voter to, or to any other voter if to is empty.
func (m *Manager) transfer(ctx context.Context, to string, timeout time.Duration) error {
	if to == m.Self {
		return nil
	}
	voters := m.Members.Voters()
	if to != "" {
		if !slices.Contains(voters, to) {
			return fmt.Errorf("%w: the cluster has no voter %q", tree.ErrNotFound, to)
		}
		voters = []string{to}
	}
	attempt, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	successor, err := m.successor(attempt, voters)
	if err != nil {
		return err
	}
	if err = m.Yield(attempt, successor); err != nil {
		// Let writes proceed for a while before the next attempt blocks them again.
		leading, cancel := m.Leaders.WhileLeader(ctx, m.Self)
		defer cancel()
		lifecycle.Sleep(leading, m.ElectionTimeout)
	}
	return err
}

// successor returns the first of the voters to respond and store this node's current last entry.
func (m *Manager) successor(ctx context.Context, voters []string) (string, error) {
	ctx, cancel := m.Leaders.WhileLeader(ctx, m.Self)
	defer cancel()
	paced, stop := context.WithTimeout(ctx, m.ElectionTimeout)
	defer stop()
	goal := m.Raft.LastIndex()
	others := slices.DeleteFunc(voters, func(voter string) bool { return voter == m.Self })
	if voter, ok := m.Peers.First(ctx, others, func(ctx context.Context, voter string) error { return m.canStore(ctx, voter, goal) }); ok {
		return voter, nil
	}
	<-paced.Done() // so that a retry comes no sooner than after an election timeout
	return "", fmt.Errorf("no other voter is reachable and has stored entry %d: %w", goal, context.Cause(paced))
}

// Yield performs steps 2 and 3, and waits until another member leads.
func (m *Manager) Yield(ctx context.Context, successor string) error {
	leading, cancel := m.Leaders.WhileLeader(ctx, m.Self)
	defer cancel()
	// The wait is bounded because the pending writes may be blocked on this node's own disk.
	release := m.Proposer.Hold(leading, m.ElectionTimeout/4)
	defer release()
	if err := m.Followers.AwaitStored(leading, successor, m.Raft.LastIndex()); err != nil {
		return fmt.Errorf("%q has not stored the last entries: %w", successor, err)
	}
	m.Tasks.Go(func(context.Context) {
		if err := m.Followers.AskToCampaign(successor); err != nil {
			m.Log.Debug("leadership transfer target did not respond", "member", successor, "error", err)
		}
	})
	return m.Leaders.AwaitOther(ctx)
}

// TryStepDown makes one attempt to transfer leadership to any other voter. It fails if this node is
// not the leader.
func (m *Manager) TryStepDown(ctx context.Context) error {
	_, err := m.changeAsLeader(ctx, Change{Action: Transfer})
	return err
}

// forcedTimeouts is the timeout of a forced transfer's steps, in election timeouts. A transfer takes
// several round trips, so one election timeout is too short on links that are just fast enough for
// the leader to stay in office. It would then fail for as long as the disk does.
const forcedTimeouts = 4

// ForceStepDown is like TryStepDown, but does not wait for other changes, which may themselves be
// waiting for this node's disk. The caller must be the leader.
//
// If slow is not empty, it yields only to a voter that reaches a quorum without those voters, because
// an election that needs a slow disk may never end.
func (m *Manager) ForceStepDown(ctx context.Context, slow []string) error {
	timeout := forcedTimeouts * m.ElectionTimeout
	if len(slow) == 0 {
		return m.transfer(ctx, "", timeout)
	}
	asking, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	request, _ := json.Marshal(slow) // strings always marshal
	others := slices.DeleteFunc(m.Members.Voters(), func(voter string) bool { return voter == m.Self || slices.Contains(slow, voter) })
	successor, ok := m.Peers.First(asking, others, func(ctx context.Context, voter string) error {
		return m.Peers.CallNumbers(ctx, voter, peer.KindQuorum, request)
	})
	if !ok {
		return fmt.Errorf("no other voter reaches a quorum without %q, whose disks are slow", slow)
	}
	return m.transfer(ctx, successor, timeout)
}

// ServeQuorum succeeds if this node reaches a quorum without the voters that the request lists.
func (m *Manager) ServeQuorum(ctx context.Context, _ string, request []byte) ([]byte, error) {
	var slow []string
	if err := json.Unmarshal(request, &slow); err != nil {
		return nil, fmt.Errorf("%w: list of voters: %w", tree.ErrCorrupt, err)
	}
	return nil, m.Peers.Quorum(ctx, m.Members.Voters(), func(ctx context.Context, voter string) error {
		switch {
		case slices.Contains(slow, voter):
			return errors.New("its disk is slow")
		case voter == m.Self:
			return nil
		}
		return m.Peers.CheckTerm(ctx, voter, math.MaxUint64)
	})
}
