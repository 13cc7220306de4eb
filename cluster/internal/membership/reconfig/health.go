package reconfig

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"example.com/gstate/cluster/internal/shared/peer"
)

// health is the leader's view of one member. Its times come from the leader's clock.
type health struct {
	id    string
	voter bool
	self  bool
	// zone is empty for a member without one. rank is its position among the leader zones; see rankOf.
	zone string
	rank int
	// healthySince is since when the member has continuously been reachable and caught up, or zero.
	healthySince time.Time
	// started is zones.Process.Started.
	started int64
	// promoted is when this leader first saw the member as a voter.
	promoted time.Time
	// lastIsolating is when the member last failed to reach one that is healthy for this leader, or zero.
	// As the leader, it would have left that one without service.
	lastIsolating time.Time
	// firstPolled is when this leader first polled the member. lastResponse is the time of the
	// member's last response, or zero.
	firstPolled, lastResponse time.Time
	// eligibleSince is since when the member has continuously been a reachable, caught-up
	// non-voter that is willing to vote, or zero.
	eligibleSince time.Time
	// passedOver is when the member was last found unfit to vote, or zero.
	passedOver time.Time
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
		if !h.voter {
			h.promoted = began
		}
		h.voter = server.Suffrage == raft.Voter
		members = append(members, h)
	}
	members, _ = peer.All(ctx, m.Peers, members, func(ctx context.Context, h health) health {
		now, err := m.askProgress(ctx, h.id)
		return h.afterPoll(now, err, goal, time.Now())
	})
	setting := m.leaderZones()
	for i := range members {
		h := &members[i]
		h.zone = m.Zones.Of(h.id)
		h.rank = rankOf(setting, h.zone)
		process := m.Zones.Process(h.id)
		h.noteStart(process.Started, began)
		unreachable := process.Unreachable
		if slices.ContainsFunc(members, func(other health) bool { return !other.healthySince.IsZero() && slices.Contains(unreachable, other.id) }) {
			h.lastIsolating = began
		}
	}
	return members
}

// afterPoll returns h updated with the result of a poll. goal is the leader's commit index at the start
// of the poll.
func (h health) afterPoll(now memberProgress, err error, goal uint64, at time.Time) health {
	if err != nil {
		h.eligibleSince, h.healthySince = time.Time{}, time.Time{}
		return h
	}
	h.lastResponse = at
	switch {
	case now.applied == 0 || now.applied+maxPromotionLag < goal:
		h.healthySince = time.Time{}
	case h.healthySince.IsZero():
		h.healthySince = at
	}
	switch {
	case h.voter || !now.votes || now.applied+maxPromotionLag < goal:
		h.eligibleSince = time.Time{}
	case h.eligibleSince.IsZero():
		h.eligibleSince = at
	}
	return h
}

// noteStart makes the member's stable times begin again if it has restarted between two polls.
func (h *health) noteStart(started int64, now time.Time) {
	if h.started != 0 && h.started != started {
		if h.eligibleSince = (time.Time{}); !h.healthySince.IsZero() {
			h.healthySince = now
		}
	}
	h.started = started
}

// healthyFor reports whether the member has been reachable and caught up for at least d.
func (h health) healthyFor(d time.Duration, now time.Time) bool {
	return !h.healthySince.IsZero() && now.Sub(h.healthySince) >= d
}

// dead reports whether the member has been unreachable for longer than replaceAfter.
func (h health) dead(now time.Time, replaceAfter time.Duration) bool {
	return !h.self && now.Sub(h.lastResponse) > replaceAfter && now.Sub(h.firstPolled) > replaceAfter
}

func idsOf(members []health) (ids []string) {
	for _, h := range members {
		ids = append(ids, h.id)
	}
	return ids
}
