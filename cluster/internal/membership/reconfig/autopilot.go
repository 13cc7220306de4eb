package reconfig

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/lifecycle"
)

// The leader maintains the number of voters: it promotes eligible non-voters while
// voters are missing, and replaces a voter that has been unreachable for long. Otherwise
// it spreads the voters over the zones (zone_spread.go). It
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

// RunAutopilot polls the members and adjusts the voters while this node is the leader.
func (m *Manager) RunAutopilot(ctx context.Context) {
	m.Leaders.WhileLeading(ctx, func(ctx context.Context) {
		var members []health
		var spread spread
		defer m.preference.polled(nil)
		for ctx.Err() == nil {
			_, index, _ := m.Members.Committed()
			members = m.pollHealth(ctx, members)
			m.preference.polled(members)
			if next, ok := nextVoterChange(members, m.WantedVoters(), time.Now(), m.ReplaceAfter); ok {
				m.adjustVoters(ctx, members, next)
			} else if m.spreadVoters(ctx, &spread, members, index) {
				continue
			}
			lifecycle.AwaitTick(ctx, healthPollInterval)
		}
	})
}

// adjustVoters makes the promotion or demotion that nextVoterChange has returned.
func (m *Manager) adjustVoters(ctx context.Context, members []health, next Change) {
	wanted, now := m.WantedVoters(), time.Now()
	var spare *health
	var err error
	if voters := m.Members.Voters(); next.Action == Promote || len(voters) <= wanted {
		ready := eligible(members, now, m.ReplaceAfter)
		if len(ready) == 0 {
			return // the voters have changed since the poll
		}
		if spare = ready[0]; next.Action == Promote {
			next.Member = spare.id
		}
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
			if h.dead(now, replaceAfter) {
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

// eligible returns the non-voters that may be promoted, beginning with the zones that have the fewest
// live voters. A member that was passed over goes to the back, so that it does not block the others.
func eligible(members []health, now time.Time, replaceAfter time.Duration) (ready []*health) {
	for i, h := range members {
		if !h.voter && !h.eligibleSince.IsZero() && now.Sub(h.eligibleSince) >= min(promotionDelay, replaceAfter) {
			ready = append(ready, &members[i])
		}
	}
	count := votersByZone(members, func(h health) bool { return !h.dead(now, replaceAfter) })
	slices.SortFunc(ready, func(a, b *health) int {
		return cmp.Or(a.passedOver.Compare(b.passedOver), cmp.Compare(crowding(count, a.zone), crowding(count, b.zone)),
			cmp.Compare(a.rank, b.rank), cmp.Compare(a.id, b.id))
	})
	return ready
}
