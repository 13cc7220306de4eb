package raftnet

import (
	"context"
	"errors"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/internal/ctxutil"
)

var errAwaitingSuccessor = errors.New("this node waits for the election of the leader's successor")

// ExpectElection gives the next election up to d. The candidate waits that long for its votes, and any other
// node does not campaign. Both end early once a later term has a leader. A call replaces the previous one.
//
// The announced election deposes a leader that Raft may be unable to replace by itself. So until a leader has
// lasted for steadyTimeouts, each further election gets the timeout that needed returns.
func (t *Transport) ExpectElection(d time.Duration, candidate bool, needed func(context.Context) time.Duration) error {
	expected, term := &expectedElection{abstain: !candidate}, t.opt.Raft.CurrentTerm()
	if candidate {
		expected.timeout = d
	}
	t.abstention.expected.Store(expected)
	t.opt.Tasks.Go(func(ctx context.Context) {
		// replace fails if a later announcement has taken over.
		replace := func(next *expectedElection) bool {
			replaced := t.abstention.expected.CompareAndSwap(expected, next)
			if err := t.updateElectionTimeout(); err != nil {
				t.opt.Log.Warn("failed to change the election timeout", "error", err)
			}
			expected = next
			return replaced
		}
		defer replace(nil)
		leaderless := func() bool { return t.opt.Raft.Leader() == "" }
		elected := func() bool { return !leaderless() }
		overdue := !t.await(ctx, d, func() bool { return t.opt.Raft.CurrentTerm() > term && elected() })
		// If d was too short, the candidate gets a second attempt alone, because a split vote would take as long.
		for second := time.Now(); ctx.Err() == nil; t.await(ctx, measureTimeouts*t.opt.ElectionTimeout, elected) {
			if elected() {
				if overdue = false; !replace(new(expectedElection)) || !t.await(ctx, steadyTimeouts*t.opt.ElectionTimeout, leaderless) {
					return
				}
			}
			timeout := needed(ctx)
			overdue = overdue && timeout > d+t.opt.ElectionTimeout && time.Since(second) < timeout
			if !replace(&expectedElection{timeout: timeout, abstain: overdue && !candidate}) {
				return
			}
		}
	})
	return t.updateElectionTimeout()
}

const (
	// steadyTimeouts is for how many election timeouts a candidate on a slow disk may still depose a new leader.
	steadyTimeouts = 16
	// measureTimeouts is the pause between two calls of needed, in election timeouts.
	measureTimeouts = 2
)

// await reports whether condition has become true within timeout.
func (t *Transport) await(ctx context.Context, timeout time.Duration, condition func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for ctxutil.Sleep(ctx, t.opt.ElectionTimeout/4) {
		if condition() {
			return true
		}
	}
	return false
}

// OpenConnections fills Raft's pool of connections to each voter, in the background. A new leader's first
// entry occupies one connection until the voter has stored it. If the first heartbeat had to wait for a new
// connection to a distant voter, the leader would lose its lease at once.
func (t *Transport) OpenConnections(voters []string) {
	for _, id := range voters {
		for range raftConns {
			t.opt.Tasks.Go(func(context.Context) {
				// Raft ignores a request with term 0. After a failure, the election opens its own connection.
				ignored := raft.AppendEntriesRequest{ProtocolVersion: raft.ProtocolVersionMax}
				_ = t.NetworkTransport.AppendEntries(raft.ServerID(id), raft.ServerAddress(id), &ignored, new(raft.AppendEntriesResponse))
			})
		}
	}
}

// expectedElection is this node's part in an announced election.
type expectedElection struct {
	// abstain keeps the node from campaigning.
	abstain bool
	// timeout lengthens Raft's election timeout.
	timeout time.Duration
}

// updateElectionTimeout makes Raft's election timeout match the expected election, if any.
func (t *Transport) updateElectionTimeout() error {
	var nudge time.Duration
	err := t.opt.Raft.Reload(func(config *raft.ReloadableConfig) {
		before, usual := config.ElectionTimeout, t.opt.Raft.ElectionTimeout()
		config.ElectionTimeout = t.electionTimeout()
		// A candidate abandons its long timer only when the heartbeat timeout is shortened, so lengthen that first.
		if before > usual && config.ElectionTimeout == usual && t.opt.Raft.State() == raft.Candidate {
			nudge = 1
			config.HeartbeatTimeout, config.ElectionTimeout = config.HeartbeatTimeout+nudge, usual+nudge
		}
	})
	if err != nil || nudge == 0 {
		return err
	}
	return t.opt.Raft.Reload(func(config *raft.ReloadableConfig) {
		config.HeartbeatTimeout, config.ElectionTimeout = config.HeartbeatTimeout-nudge, t.electionTimeout()
	})
}

// electionTimeout returns the timeout of the expected election, or else the usual one.
func (t *Transport) electionTimeout() time.Duration {
	if expected := t.abstention.expected.Load(); expected != nil {
		return max(t.opt.Raft.ElectionTimeout(), expected.timeout)
	}
	return t.opt.Raft.ElectionTimeout()
}
