package progress

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	slowFlush = time.Second
	// leaseTTL is the default of the recipes.
	leaseTTL = 15 * time.Second
	// A lock is renewed in one of renewalSlots instants in each third of its TTL. With a lock in each slot,
	// one renewal begins at the worst moment.
	renewalSlots = 4
	// heavyLoad is the period of writes that put many batches of entries into one slow flush.
	heavyLoad = 5 * time.Millisecond
)

// slowLeader slows the leader's disk until the leader yields. Each round trip to the former leader then takes a
// flush, like one to a distant member.
func (r *run) slowLeader(ctx context.Context) {
	disks := r.Cluster.(DiskCluster)
	r.begin(ctx)
	var leases []func() error
	for slot := range renewalSlots {
		check, err := disks.Hold(ctx, r.leader, fmt.Sprint("lease-", slot), leaseTTL)
		if err != nil {
			r.violate("a healthy cluster grants leases", "%v", err)
			return
		}
		leases = append(leases, check)
		wait.For(ctx, leaseTTL/3/renewalSlots)
	}
	r.pause(ctx, 0, leaseTTL/3)
	r.must(disks.SetDisk(r.leader, nemesis.Disk{Delay: slowFlush}))
	r.keepWriting(ctx, heavyLoad)
	var longest time.Duration
	write := func() {
		began := time.Now()
		if !eventually(ctx, leaseTTL, func() bool {
			_, err := r.putWithin(ctx, leaseTTL, r.leader, "own", began.Format(time.RFC3339Nano))
			return err == nil
		}) {
			r.violate("a leader that yields serves its clients", "no write on %s has succeeded for %v", r.leader, time.Since(began))
		}
		longest = max(longest, time.Since(began))
	}
	if !eventually(ctx, setupTime, func() bool {
		write()
		status, err := r.Status(ctx, r.leader)
		return err == nil && status.Role != "leader"
	}) {
		r.violate("a leader with a slow disk yields", "%s still leads after %v", r.leader, setupTime)
	}
	for yielded := time.Now(); time.Since(yielded) < leaseTTL && wait.For(ctx, pollPeriod); {
		write()
	}
	r.Logf("the longest write on %s took %v", r.leader, longest.Round(pollPeriod))
	r.must(disks.SetDisk(r.leader, nemesis.Disk{}))
	r.requireProgress(ctx, "a member catches up when its disk has recovered", allowance, r.all())
	for _, check := range leases {
		if err := check(); err != nil {
			r.violate("a leader that yields keeps its leases", "on %s, whose longest write took %v: %v", r.leader, longest.Round(pollPeriod), err)
		}
	}
}
