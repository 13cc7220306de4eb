package progress

import (
	"context"
	"time"

	"example.com/gstate/jepsen-like/internal/wait"
	"example.com/gstate/jepsen-like/nemesis"
)

const (
	slowFlush = time.Second
	// A recipe with the default TTL renews its lease when two thirds remain.
	leaseTTL       = 15 * time.Second
	longestRenewal = leaseTTL * 2 / 3
	// heavyLoad is the period of writes that put many batches of entries into one slow flush.
	heavyLoad = 5 * time.Millisecond
)

// slowLeader slows the leader's disk until the leader yields. Each round trip to the former leader then takes a
// flush, like one to a distant member.
func (r *run) slowLeader(ctx context.Context) {
	disks := r.Cluster.(DiskCluster)
	r.begin(ctx)
	r.mustPut(ctx, "lease", "held")
	r.must(disks.SetDisk(r.leader, nemesis.Disk{Delay: slowFlush}))
	r.keepWriting(ctx, heavyLoad)
	var longest time.Duration
	renew := func() {
		began := time.Now()
		renewing, cancel := context.WithTimeout(ctx, longestRenewal)
		defer cancel()
		var err error
		if !eventually(renewing, longestRenewal, func() bool { // a recipe also retries
			err = disks.Expire(renewing, r.leader, "lease", leaseTTL)
			return err == nil
		}) {
			r.violate("a leader that yields keeps its leases", "a renewal on %s has failed after %v: %v", r.leader, time.Since(began), err)
		}
		longest = max(longest, time.Since(began))
	}
	if !eventually(ctx, setupTime, func() bool {
		renew()
		status, err := r.Status(ctx, r.leader)
		return err == nil && status.Role != "leader"
	}) {
		r.violate("a leader with a slow disk yields", "%s still leads after %v", r.leader, setupTime)
	}
	for yielded := time.Now(); time.Since(yielded) < longestRenewal && wait.For(ctx, pollPeriod); {
		renew()
	}
	r.Logf("the longest renewal took %v of %v", longest.Round(pollPeriod), longestRenewal)
	r.must(disks.SetDisk(r.leader, nemesis.Disk{}))
	r.requireProgress(ctx, "a member catches up when its disk has recovered", allowance, r.all())
}
