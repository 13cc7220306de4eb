package progress

import (
	"context"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/names"
)

const (
	// lightLoad is the period of the continuing writes where their number does not matter.
	lightLoad = 200 * time.Millisecond
	// slowLookup is the time of a lookup whose first name server is dead.
	slowLookup = 5 * time.Second
	// lookups is how many of those a new cluster and its mirrors may need one after another.
	lookups = 3
)

// dnsOutage loses DNS and then the leader. The followers that have restarted have had no election in which to
// connect to each other.
func (r *run) dnsOutage(ctx context.Context) {
	r.begin(ctx)
	r.keepWriting(ctx, lightLoad)
	for _, id := range pick(r, []string{r.follower}, r.allBut(r.leader)) {
		r.must(r.Kill(id))
		r.must(r.Start(id))
		r.requireProgress(ctx, "a restarted node catches up", setupTime, []string{id})
	}
	r.pause(ctx, time.Second, 5*time.Second)
	failure := pick(r, names.ServerFailure, names.NotFound, names.Timeout)
	r.Logf("lookups fail with %q", failure)
	r.site.Names.SetFault(names.Fault{Failure: failure})
	r.pause(ctx, 0, 5*time.Second)
	if pick(r, true, false) {
		r.vanish(r.leader)
	} else {
		r.must(r.Kill(r.leader))
	}
	r.requireProgress(ctx, "running nodes need no DNS", electionTime+allowance, r.allBut(r.leader))

	r.site.point(r.leader, r.leader)
	r.site.Names.SetFault(names.Fault{})
	r.must(r.Start(r.leader))
	r.requireProgress(ctx, "a member returns with DNS", detectionTime+allowance, r.all())
}

// dnsSlow starts the cluster with slow lookups, and then moves a member.
func (r *run) dnsSlow(ctx context.Context) {
	r.site.Names.SetFault(names.Fault{Delay: slowLookup})
	r.each(r.all(), r.Start)
	r.keepWriting(ctx, lightLoad)
	r.requireProgress(ctx, "slow lookups only delay a start", lookups*slowLookup+electionTime+allowance, r.all())

	r.vanish(r.follower)
	r.site.point(r.follower, r.follower)
	r.must(r.Start(r.follower))
	r.requireProgress(ctx, "slow lookups only delay a move", detectionTime+slowLookup+allowance, r.all())
}

// dnsStale moves a member, whose name leads to its vanished machine or to another member for a while.
func (r *run) dnsStale(ctx context.Context) {
	r.begin(ctx)
	r.keepWriting(ctx, lightLoad)
	id := pick(r, r.leader, r.follower)
	target := pick(r, id, r.writer)
	r.Logf("the name of %s stays at the first address of %s", id, target)
	r.site.point(id, target)
	r.vanish(id)
	r.must(r.Start(id))
	r.requireProgress(ctx, "a stale name affects no other node", electionTime+allowance, r.allBut(id))
	r.pause(ctx, time.Second, 30*time.Second)
	r.requireProgress(ctx, "a stale name affects no other node", allowance, r.allBut(id))

	r.site.point(id, id)
	r.requireProgress(ctx, "a fresh answer replaces a stale one", detectionTime+allowance, r.all())
}
