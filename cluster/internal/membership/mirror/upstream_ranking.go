package mirror

import (
	"cmp"
	"maps"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"example.com/gstate/cluster/internal/shared/peer"
)

// A member in the mirror's zone that fails the mirror is avoided for minAvoidance. Each further failure
// doubles that time up to maxAvoidance, and maxAvoidance without a failure resets it.
const (
	minAvoidance = 30 * time.Second
	maxAvoidance = 16 * time.Minute
)

// order is one mirror's preference among the members. It is not safe for concurrent use.
type order struct {
	// zone is the mirror's zone, or empty.
	zone    string
	members map[string]ranking
}

// ranking is what an order stores about a member.
type ranking struct {
	// rank is a random number that breaks ties, so that the mirrors spread without coordination.
	rank uint64
	// The member is avoided until avoidUntil. avoidance is the length of that period.
	avoidUntil time.Time
	avoidance  time.Duration
}

// local reports whether a member is in the mirror's zone.
func (o *order) local(m Member) bool { return o.zone != "" && m.Zone == o.zone }

// sorted returns the members in the status of the followed member, best first. ended reports that the
// feed of that member has ended.
//
// The zone counts for more than sparing the leader. With one member in each zone, the mirrors beside
// the leader would otherwise never use their zone, and each election would move two thirds of all mirrors.
func (o *order) sorted(status Status, ended bool) []Member {
	maps.DeleteFunc(o.members, func(id string, _ ranking) bool {
		return !slices.ContainsFunc(status.Members, func(m Member) bool { return m.ID == id })
	})
	now, penalties := time.Now(), make(map[string][]uint64)
	for _, m := range status.Members {
		r, followed := o.members[m.ID], m.ID == status.ID
		r.rank = cmp.Or(r.rank, rand.Uint64())
		o.members[m.ID] = r
		penalties[m.ID] = []uint64{
			peer.Flag(followed && ended),
			peer.Flag(!followed && now.Before(r.avoidUntil)), // a past failure is no reason to leave
			peer.Flag(!o.local(m)),
			peer.Flag(m.ID == status.Leader),
			r.rank,
		}
	}
	return slices.SortedFunc(slices.Values(status.Members), func(a, b Member) int { return slices.Compare(penalties[a.ID], penalties[b.ID]) })
}

// demote makes a member lose all ties.
func (o *order) demote(id string) {
	r := o.members[id]
	r.rank = math.MaxUint64
	o.members[id] = r
}

// failed records that the mirror had to leave a member. Without that, the zone would keep drawing the
// mirror back to an unstable member.
func (o *order) failed(m Member) {
	if !o.local(m) {
		return
	}
	r := o.members[m.ID]
	if time.Since(r.avoidUntil) > maxAvoidance {
		r.avoidance = 0
	}
	r.avoidance = min(max(2*r.avoidance, minAvoidance), maxAvoidance)
	r.avoidUntil = time.Now().Add(r.avoidance)
	o.members[m.ID] = r
}
