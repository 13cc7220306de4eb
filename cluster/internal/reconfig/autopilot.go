package reconfig

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/lifecycle"
	"example.com/gstate/cluster/internal/peer"
)

// The leader maintains the number of voters: it promotes eligible non-voters while
// voters are missing, and replaces a voter that has been unreachable for long. It
// makes one change at a time, subject to the rules in step.go. This follows
// hashicorp/raft-autopilot, which is not used because it changes the Raft
// configuration directly, bypassing those rules and operators' requests.

const (
	// healthPollInterval is how often the leader polls the members' progress.
	healthPollInterval = time.Second
	// promotionDelay is how long a member must be reachable and caught up before it is
	// promoted, because a flapping voter would endanger the quorum.
	// Config.ReplaceAfter is used instead if it is shorter.
	promotionDelay = 10 * time.Second
	// maxPromotionLag is how many entries a caught-up member may lag, since under load
	// some are always in flight.
	maxPromotionLag = 256
)

// health is the leader's view of one member. Its times come from the leader's clock.
type health struct {
	id    string
	voter bool
	self  bool
	// firstPolled is when this leader first polled the member. lastResponse is the time of the
	// member's last response, or zero.
	firstPolled, lastResponse time.Time
	// eligibleSince is since when the member has continuously been a reachable, caught-up
	// non-voter that is willing to vote, or zero.
	eligibleSince time.Time
	// passedOver is when the member was last found unfit to vote, or zero.
	passedOver time.Time
}

// RunAutopilot polls the members and adjusts the voters while this node is the leader.
func (m *Manager) RunAutopilot(ctx context.Context) {
	m.Leaders.WhileLeading(ctx, func(ctx context.Context) {
		var members []health
		for ; ctx.Err() == nil; lifecycle.AwaitTick(ctx, healthPollInterval) {
			members = m.pollHealth(ctx, members)
			m.adjustVoters(ctx, members)
		}
	})
}

// adjustVoters makes at most one promotion or demotion.
func (m *Manager) adjustVoters(ctx context.Context, members []health) {
	wanted, now := m.WantedVoters(), time.Now()
	next, ok := nextVoterChange(members, wanted, now, m.ReplaceAfter)
	if !ok {
		return
	}
	var spare *health
	var err error
	if voters := m.Members.Voters(); next.Action == Promote || len(voters) <= wanted {
		ready := eligible(members, now, m.ReplaceAfter)
		if len(ready) == 0 {
			return // the voters have changed since the poll
		}
		spare = ready[0]
		err = m.checkSpare(ctx, spare.id, voters, next)
	}
	if err == nil {
		next.Author = autopilotAuthor
		_, err = m.changeAsLeader(ctx, next)
	}
	if err != nil {
		if spare != nil {
			spare.passedOver = now
		}
		m.Log.Warn("failed to change the voters; retrying", "change", next.Action, "member", next.Member, "error", err)
	}
}

// checkSpare returns an error if next, which promotes spare or makes room for it, could leave the cluster
// worse off. A dead voter may return, so it keeps its vote unless spare can take it now. And a cluster
// whose quorum is fast enough to elect a leader must not come to depend on a slow disk.
func (m *Manager) checkSpare(ctx context.Context, spare string, voters []string, next Change) error {
	after := append(slices.DeleteFunc(slices.Clone(voters), func(id string) bool { return id == next.Member }), spare)
	if err := m.Peers.Quorum(ctx, after, m.votesInTime); err != nil && m.Peers.Quorum(ctx, voters, m.votesInTime) == nil {
		return fmt.Errorf("with %q as a voter, no quorum could elect a leader: %w", spare, err)
	}
	if next.Action == Demote {
		return m.awaitCaughtUp(ctx, spare)
	}
	return nil
}

// pollHealth polls all members' progress concurrently, and returns previous updated with the results. It
// returns nil if the node is closing.
func (m *Manager) pollHealth(ctx context.Context, previous []health) []health {
	known := make(map[string]health)
	for _, h := range previous {
		known[h.id] = h
	}
	configuration, _, _ := m.Members.Committed()
	goal, began := m.Raft.CommitIndex(), time.Now()
	var members []health
	for _, server := range configuration.Servers {
		id := string(server.ID)
		h, ok := known[id]
		if !ok {
			h = health{id: id, self: id == m.Self, firstPolled: began}
		}
		h.voter = server.Suffrage == raft.Voter
		members = append(members, h)
	}
	members, _ = peer.All(ctx, m.Peers, members, func(ctx context.Context, h health) health {
		now, err := m.askProgress(ctx, h.id)
		return h.afterPoll(now, err, goal, time.Now())
	})
	return members
}

// afterPoll returns h updated with the result of a poll. goal is the leader's commit index at the start
// of the poll.
func (h health) afterPoll(now memberProgress, err error, goal uint64, at time.Time) health {
	if err != nil {
		h.eligibleSince = time.Time{}
		return h
	}
	h.lastResponse = at
	switch {
	case h.voter || !now.votes || now.applied+maxPromotionLag < goal:
		h.eligibleSince = time.Time{}
	case h.eligibleSince.IsZero():
		h.eligibleSince = at
	}
	return h
}

// nextVoterChange returns the next change toward the wanted number of voters, if any.
//
// An even number of voters tolerates no more failures than one fewer, so a
// promotion to an even number waits until two members are eligible. A dead voter is
// demoted before its replacement is promoted; the other order would temporarily
// need a larger quorum.
func nextVoterChange(members []health, wanted int, now time.Time, replaceAfter time.Duration) (Change, bool) {
	var voters int
	var dead string
	for _, h := range members {
		if h.voter {
			voters++
			if !h.self && now.Sub(h.lastResponse) > replaceAfter && now.Sub(h.firstPolled) > replaceAfter {
				dead = h.id
			}
		}
	}
	switch ready := eligible(members, now, replaceAfter); {
	case dead != "" && (len(ready) > 0 || voters > wanted):
		return Change{Action: Demote, Member: dead}, true
	case voters < wanted && (len(ready) > 1 || len(ready) == 1 && voters%2 == 0):
		return Change{Action: Promote, Member: ready[0].id}, true
	}
	return Change{}, false
}

// eligible returns the non-voters that may be promoted, in order. A member that was passed over goes
// to the back, so that it does not block the others.
func eligible(members []health, now time.Time, replaceAfter time.Duration) (ready []*health) {
	for i, h := range members {
		if !h.voter && !h.eligibleSince.IsZero() && now.Sub(h.eligibleSince) >= min(promotionDelay, replaceAfter) {
			ready = append(ready, &members[i])
		}
	}
	slices.SortFunc(ready, func(a, b *health) int { return cmp.Or(a.passedOver.Compare(b.passedOver), cmp.Compare(a.id, b.id)) })
	return ready
}
