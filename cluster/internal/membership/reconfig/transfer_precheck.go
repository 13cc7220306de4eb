package reconfig

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/membership"
	"example.com/gstate/cluster/internal/shared/peer"
	"example.com/gstate/tree"
)

// A transfer cannot be undone: the successor's new term deposes the leader whether or not the successor
// wins. A leader needs no disk to stay in office, but an election needs several writes on each voter of a
// quorum within the election timeout. On slow disks a transfer would therefore turn a slow cluster into one
// without a leader. So the successor first rehearses its election. It asks each voter to time one write to
// the store for votes, and agrees only if a quorum, itself included, would have voted in time. If none would,
// see slowelection.go.

// voteWrites is how many writes hashicorp/raft makes for one vote: the term, the vote's term and the candidate.
const voteWrites = 3

// rehearsalTimeouts is how many election timeouts the leader waits for a rehearsal, which takes two round
// trips, and more if connections must be opened.
const rehearsalTimeouts = 4

// errCannotWin marks the failure of a rehearsal.
var errCannotWin = errors.New("could not win an election")

// canWin returns nil if candidate would win an election now, without the votes of the members in avoid.
func (m *Manager) canWin(ctx context.Context, candidate string, avoid []string) error {
	ctx, cancel := context.WithTimeout(ctx, rehearsalTimeouts*m.ElectionTimeout)
	defer cancel()
	request, _ := json.Marshal(avoid) // strings always marshal
	err := m.Peers.CallNumbers(ctx, candidate, peer.KindQuorum, request)
	if err != nil {
		return fmt.Errorf("%q %w: %w", candidate, errCannotWin, err)
	}
	return nil
}

// ServeQuorum succeeds if this node would win an election now, without the voters that the request lists.
func (m *Manager) ServeQuorum(ctx context.Context, _ string, request []byte) ([]byte, error) {
	var avoid []string
	if err := json.Unmarshal(request, &avoid); err != nil {
		return nil, fmt.Errorf("%w: list of voters: %w", tree.ErrCorrupt, err)
	}
	began := time.Now()
	err := m.rehearse(ctx, avoid)
	if err == nil && time.Since(began) > m.HeartbeatTimeout/10 { // otherwise a connection opens quickly enough
		m.prepareToLead(avoid)
	}
	return nil, err
}

// prepareToLead opens the connections that this node needs to stay in office, except to the members in avoid.
func (m *Manager) prepareToLead(avoid []string) {
	m.Followers.OpenConnections(slices.DeleteFunc(m.Members.Voters(), func(id string) bool { return id == m.Self || slices.Contains(avoid, id) }))
}

// rehearse returns nil if a quorum that includes this node, and none of avoid, would store its votes in time.
func (m *Manager) rehearse(ctx context.Context, avoid []string) error {
	candidate, voters := m.Self, m.Members.Voters()
	if slices.Contains(avoid, candidate) || !slices.Contains(voters, candidate) {
		return fmt.Errorf("%q is not a voter, or delays commits", candidate)
	}
	if err := m.votesInTime(ctx, candidate); err != nil {
		return err
	}
	return m.Peers.Quorum(ctx, voters, func(ctx context.Context, voter string) error {
		switch {
		case slices.Contains(avoid, voter):
			return fmt.Errorf("a quorum needs %q, which delays commits", voter)
		case voter == candidate:
			return nil
		}
		return m.votesInTime(ctx, voter)
	})
}

// votesInTime returns nil if a member would store a vote and respond within the election timeout.
func (m *Manager) votesInTime(ctx context.Context, id string) error {
	ctx, cancel := context.WithTimeout(ctx, m.ElectionTimeout)
	defer cancel()
	began := time.Now()
	write, err := m.askWriteTime(ctx, id)
	if err != nil {
		return fmt.Errorf("%q cannot vote: %w", id, err)
	}
	roundTrip := max(time.Since(began)-write, 0)
	if vote := roundTrip + voteWrites*write; vote > m.ElectionTimeout {
		return fmt.Errorf("%q needs %v or more to store a vote, and the election timeout is %v", id, vote.Round(time.Millisecond), m.ElectionTimeout)
	}
	return nil
}

// askWriteTime returns a member's response to KindWriteTime; see ServeWriteTime.
func (m *Manager) askWriteTime(ctx context.Context, id string) (time.Duration, error) {
	var microseconds uint64
	err := m.Peers.CallNumbers(ctx, id, peer.KindWriteTime, nil, &microseconds)
	return time.Duration(min(microseconds, uint64(time.Hour/time.Microsecond))) * time.Microsecond, err
}

// ServeWriteTime responds with the duration of a write to this node's store for votes. If that is too long
// for an election, it responds early with a lower bound. It fails if this node may not vote or store entries.
func (m *Manager) ServeWriteTime(ctx context.Context, _ string, _ []byte) ([]byte, error) {
	took, err := m.timeVoteWrite(ctx, m.ElectionTimeout/voteWrites+time.Millisecond)
	return peer.EncodeNumbers(uint64(took.Microseconds())), err
}

// timeVoteWrite is like Disk.TimeWrite, but fails if this node may not vote or store entries.
func (m *Manager) timeVoteWrite(ctx context.Context, limit time.Duration) (time.Duration, error) {
	if err := m.CheckDisk(); err != nil {
		return 0, err
	}
	if !m.Voting.MayVote() {
		return 0, membership.ErrNotEligible
	}
	return m.Disk.TimeWrite(ctx, limit)
}
