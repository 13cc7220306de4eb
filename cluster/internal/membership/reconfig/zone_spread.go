package reconfig

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
)

// The leader spreads the voters over the zones by exchanges: it promotes a non-voter of a zone with few
// voters, and then demotes a voter of the zone with the most. In that order, the cluster tolerates as many
// failed members in between as before, and the loss of the same zones. The opposite order is right only
// for a dead voter; see nextVoterChange.
//
// An exchange also gives a vote to a leader zone that is better than that of any voter, for example because a
// spare has replaced the zone's voter during an outage. That zone had no voter, so the spread gets no worse.
//
// The second step is chosen from a new poll. If any voter has failed meanwhile, it is the one demoted.

const (
	// surplusDelay is how long the leader leaves a surplus voter that it has not promoted itself. An earlier
	// leader may have begun an exchange, but an operator may also be about to remove a voter.
	surplusDelay = 30 * time.Second
	// exchangePause is how long a non-voter that was found unfit is not considered for an exchange.
	exchangePause = 30 * time.Second
)

// spread is the state of the exchanges during one leadership.
type spread struct {
	// voters is the set of voters in the last poll, which has been the same since the given time.
	voters []string
	since  time.Time
	// enlarged is the number of voters after the first step of this leader's exchange, or 0.
	enlarged int
}

// next returns the next step toward an even spread, if any.
func (s *spread) next(members []health, wanted int, now time.Time, replaceAfter time.Duration) (Change, bool) {
	voters := slices.DeleteFunc(slices.Clone(members), func(h health) bool { return !h.voter })
	if ids := idsOf(voters); !slices.Equal(ids, s.voters) {
		s.voters, s.since = ids, now
	}
	if len(voters) != s.enlarged {
		s.enlarged = 0
	}
	// A voter without a label may run in any zone, so an exchange could make the spread worse. But the only
	// such voter can safely give its vote to a leader zone that has none.
	count := votersByZone(members, func(health) bool { return true })
	if len(voters) < 3 || count[""] > 1 {
		return Change{}, false
	}
	best, labelled := slices.MinFunc(voters, func(a, b health) int { return cmp.Compare(a.rank, b.rank) }), count[""] == 0
	replacing := len(voters) == wanted+1 && best.rank < unranked && count[best.zone] == 1
	others := slices.DeleteFunc(slices.Clone(voters), func(h health) bool { return h.self && h.zone != "" })
	surplus := slices.MaxFunc(others, func(a, b health) int {
		return cmp.Or(cmp.Compare(peer.Flag(a.healthySince.IsZero()), peer.Flag(b.healthySince.IsZero())),
			cmp.Compare(peer.Flag(a.zone == ""), peer.Flag(b.zone == "")),
			cmp.Compare(count[a.zone], count[b.zone]), cmp.Compare(a.rank, b.rank), b.promoted.Compare(a.promoted), cmp.Compare(a.id, b.id))
	})
	stable := !slices.ContainsFunc(voters, func(h health) bool { return !h.healthyFor(min(promotionDelay, replaceAfter), now) })
	demote := Change{Action: Demote, Member: surplus.id}
	switch even := len(voters)%2 == 0; {
	case s.enlarged != 0:
		return demote, true
	case !labelled && !replacing && len(voters) != wanted:
		return Change{}, false
	case even && len(voters) > wanted:
		return demote, surplus.healthySince.IsZero() || now.Sub(s.since) >= surplusDelay
	case even && len(voters) < wanted:
		// No non-voter is eligible. With one voter fewer, a zone that has half of them is no longer critical.
		return demote, stable && 2*count[surplus.zone] >= len(voters) && now.Sub(s.since) >= surplusDelay
	}
	for _, spare := range eligible(members, now, replaceAfter) {
		better := spare.rank < best.rank || labelled && count[spare.zone]+2 <= count[surplus.zone]
		if stable && spare.zone != "" && better && now.Sub(spare.passedOver) >= exchangePause {
			return Change{Action: Promote, Member: spare.id}, true
		}
	}
	return Change{}, false
}

// spreadVoters makes at most one step of an exchange. members is a poll of the configuration at index.
// spreadVoters reports whether the next step should follow at once.
func (m *Manager) spreadVoters(ctx context.Context, s *spread, members []health, index uint64) bool {
	next, ok := s.next(members, m.WantedVoters(), time.Now(), m.ReplaceAfter)
	if !ok {
		return false
	}
	next.Author, next.Since = autopilotAuthor, index
	result, err := Result{}, m.checkExchange(ctx, s.voters, members, &next)
	if err == nil {
		result, err = m.changeAsLeader(ctx, next)
	}
	if err = cmp.Or(err, result.Err()); err != nil {
		members[slices.Index(idsOf(members), next.Member)].passedOver = time.Now()
		m.Log.Warn("failed to spread the voters over the zones; retrying", "change", next.Action, "member", next.Member, "error", err)
		return false
	}
	if result.Outdated || next.Action != Promote {
		return false
	}
	s.enlarged = len(s.voters) + 1
	return true
}

// checkExchange tests the disks, because a member whose disk hangs still responds to polls. An exchange
// is optional, so it begins only if all its members could vote. If next demotes a healthy voter while
// another one could not vote, checkExchange makes next demote that one instead.
func (m *Manager) checkExchange(ctx context.Context, voters []string, members []health, next *Change) error {
	if next.Action == Promote {
		voters = append(slices.Clip(voters), next.Member)
	} else if members[slices.Index(idsOf(members), next.Member)].healthySince.IsZero() {
		return nil
	}
	failures, err := peer.All(ctx, m.Peers, voters, m.votesInTime)
	for i, failure := range failures {
		if failure != nil && next.Action == Demote && voters[i] != m.Self {
			next.Member = voters[i]
			return nil
		}
	}
	return errors.Join(append(failures, err)...)
}

// votersByZone counts the voters for which include returns true.
func votersByZone(members []health, include func(health) bool) map[string]int {
	count := map[string]int{}
	for _, h := range members {
		if h.voter && include(h) {
			count[h.zone]++
		}
	}
	return count
}

// crowding orders the zones for a promotion, best first. A member without a label ranks between a zone
// without voters and all others.
func crowding(count map[string]int, zone string) int {
	if zone == "" {
		return 1
	}
	return 2 * count[zone]
}
