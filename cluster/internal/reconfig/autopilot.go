package reconfig

import (
	"context"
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
}

// RunAutopilot polls the members and adjusts the voters while this node is the leader.
func (m *Manager) RunAutopilot(ctx context.Context) {
	m.Leaders.WhileLeading(ctx, func(ctx context.Context) {
		var members []health
		for ; ctx.Err() == nil; lifecycle.Sleep(ctx, healthPollInterval) {
			members = m.pollHealth(ctx, members)
			m.adjustVoters(ctx, members)
		}
	})
}

// adjustVoters makes at most one promotion or demotion.
func (m *Manager) adjustVoters(ctx context.Context, members []health) {
	next, ok := nextVoterChange(members, m.WantedVoters(), time.Now(), m.ReplaceAfter)
	if !ok {
		return
	}
	if _, err := m.changeAsLeader(ctx, next); err != nil {
		m.Log.Warn("failed to change the voters; retrying", "change", next.Action, "member", next.Member, "error", err)
	}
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
	var ready []string
	var dead string
	for _, h := range members {
		switch {
		case h.voter:
			voters++
			if !h.self && now.Sub(h.lastResponse) > replaceAfter && now.Sub(h.firstPolled) > replaceAfter {
				dead = h.id
			}
		case !h.eligibleSince.IsZero() && now.Sub(h.eligibleSince) >= min(promotionDelay, replaceAfter):
			ready = append(ready, h.id)
		}
	}
	slices.Sort(ready)
	switch {
	case dead != "" && (len(ready) > 0 || voters > wanted):
		return Change{Action: Demote, Member: dead}, true
	case voters < wanted && (len(ready) > 1 || len(ready) == 1 && voters%2 == 0):
		return Change{Action: Promote, Member: ready[0]}, true
	}
	return Change{}, false
}
