package recipe

import (
	"slices"
	"time"
)

const (
	// handoffTimeout is how long an instance waits for the next step of another instance during a move.
	handoffTimeout = time.Second
	// maxGraces bounds, in grace periods, how long instances that keep joining and leaving can
	// postpone a rebalance.
	maxGraces = 3
	// surgeWindow is how long after its join an instance counts as the replacement of one that is still running.
	surgeWindow = 10 * time.Minute
)

// handoff decides when an instance carries out its part of the plan. Its rules affect only how long a
// partition is without an owner and how often it moves; safety does not depend on them, or on any clock.
//
//  1. An owner stops a partition only when the next owner requests it, which proves that the next owner is
//     alive. An instance requests its partitions after the grace period, by rewriting the field "owner" of its
//     entry. An instance without an arrival sends no requests, and gets its partitions after the grace period.
//  2. The partitions of an instance that has left are reserved for its replacement during the grace period, or
//     for handoffTimeout if the replacement has joined already. Any other free partition is claimed at once.
//  3. If the next owner does not claim a free partition within handoffTimeout, the other instances do.
type handoff struct {
	state      *ownership
	grace, ttl time.Duration

	// now is the time of the current step, and next the earliest later time at which a decision changes, or zero.
	now, next time.Time
	// regrouped is when an instance last joined or left, and claimed when a claim last changed as rule 3 expects.
	regrouped, claimed time.Time
	// unbalanced is since when this instance has had something to do, or zero.
	unbalanced time.Time
	// vacated is since when the partitions of an instance that has left have been without an owner, or zero.
	vacated time.Time
	// requests has the time of each instance's last request.
	requests map[string]time.Time
	// nextRequest is when this instance may repeat its request, and requestDelay the last interval.
	nextRequest  time.Time
	requestDelay time.Duration
	// free is the number of free partitions at the last observation.
	free int
	// takeovers counts the uses of rule 3 since an instance last joined or left. Each doubles the timeout, so that
	// an instance behind a slow link still gets its share.
	takeovers int
}

// observe records changes of the state. replanned reports that they have invalidated the plan.
func (h *handoff) observe(changes ownershipChanges, replanned bool) {
	now, first, free := time.Now(), h.regrouped.IsZero(), len(h.state.owned[unclaimedOwner])
	if _, owned, _ := h.state.shares(); owned == len(h.state.claims) {
		h.vacated = time.Time{}
	} else if first || changes.departed && (h.vacated.IsZero() || h.free == 0) {
		h.vacated = now
	}
	if changes.regrouped {
		h.regrouped, h.requests, h.takeovers = now, make(map[string]time.Time), 0
	}
	if free < h.free || h.free == 0 {
		h.claimed = now
	}
	h.free = free
	for _, name := range changes.requests {
		h.requests[name] = now
	}
	if replanned {
		h.nextRequest, h.requestDelay = time.Time{}, 0
	}
}

// begin starts a step. unbalanced reports that the instance has partitions to give or to get.
func (h *handoff) begin(unbalanced bool) {
	h.now, h.next = time.Now(), time.Time{}
	if !unbalanced {
		h.unbalanced = time.Time{}
	} else if h.unbalanced.IsZero() {
		h.unbalanced = h.now
	}
}

// reached reports whether t has come. If it has not, the instance steps again by then.
func (h *handoff) reached(t time.Time) bool {
	if h.now.Before(t) && (h.next.IsZero() || t.Before(h.next)) {
		h.next = t
	}
	return !h.now.Before(t)
}

// graceEnd returns the end of the grace period for an imbalance that began at since.
func (h *handoff) graceEnd(since time.Time) time.Time {
	for range maxGraces {
		since = since.Add(h.grace) // a product could overflow
	}
	return slices.MinFunc([]time.Time{since, h.regrouped.Add(h.grace)}, time.Time.Compare)
}

// mayRequest reports whether it is time to request the partitions that other instances own.
func (h *handoff) mayRequest() bool {
	return h.reached(h.graceEnd(h.unbalanced)) && h.reached(h.nextRequest)
}

// requested records a request. It is repeated with a backoff, because an owner may have missed it.
func (h *handoff) requested() {
	h.requestDelay = min(max(2*h.requestDelay, handoffTimeout), h.ttl)
	h.nextRequest = time.Now().Add(h.requestDelay)
	h.reached(h.nextRequest)
}

// mayGive reports whether to stop the partitions that the named instance is to get.
func (h *handoff) mayGive(receiver string) bool {
	if h.state.byName[receiver].arrival.at.IsZero() {
		return h.reached(h.graceEnd(h.unbalanced))
	}
	return h.now.Sub(h.requests[receiver]) < handoffTimeout
}

// reservedUntil returns until when the free partitions are reserved for a replacement, or zero.
func (h *handoff) reservedUntil() time.Time {
	if h.vacated.IsZero() {
		return time.Time{}
	}
	replaced := slices.ContainsFunc(h.state.instances, func(i instance) bool {
		return i.arrival.fleet > 0 && len(h.state.instances) >= i.arrival.fleet && h.vacated.Sub(i.arrival.at) < i.arrival.window
	})
	if replaced {
		return h.vacated.Add(min(h.grace, handoffTimeout))
	}
	return h.graceEnd(h.vacated)
}

// mayClaim reports whether the named instance may claim the free partitions that the plan gives it. An instance with
// clearly fewer partitions than another is new. It does not wait, because it may be the replacement.
func (h *handoff) mayClaim(self string) bool {
	_, _, most := h.state.shares()
	return len(h.state.owned[self]) < max(most-1, 1) || h.reached(h.reservedUntil())
}

// abandoned returns the free partitions that the named instance should claim because their next owners have not.
func (h *handoff) abandoned(self string, plan map[int]string) (partitions []int) {
	if h.free == 0 {
		return nil
	}
	const maxDoublings = 4
	timeout := handoffTimeout << min(h.takeovers, maxDoublings)
	since := slices.MaxFunc([]time.Time{h.reservedUntil(), h.claimed, h.regrouped}, time.Time.Compare)
	if !h.reached(since.Add(timeout)) {
		return nil
	}
	// The instances that have not failed to claim divide the partitions. If one of those fails too, any
	// instance claims the rest.
	free, late := h.state.owned[unclaimedOwner], make(map[string]bool)
	for _, p := range free {
		late[plan[p]] = true
	}
	if late[self] {
		return nil
	}
	prompt := slices.DeleteFunc(slices.Clone(h.state.instances), func(i instance) bool { return late[i.name] })
	all := h.reached(since.Add(timeout + timeout/2))
	for _, p := range free {
		if all || prompt[p%len(prompt)].name == self {
			partitions = append(partitions, p)
		}
	}
	return partitions
}

// tookOver records that the instance has claimed abandoned partitions. It keeps them for a grace period, unless
// their next owner requests them again.
func (h *handoff) tookOver() {
	h.takeovers++
	h.regrouped, h.unbalanced = time.Now(), time.Time{}
	clear(h.requests)
}
