package progress

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/faults/nemesis"
)

const (
	// missedEntries is less than the default trailing log.
	missedEntries = 4000
	// entryBytes is an upper bound for a small write on the wire.
	entryBytes = 256
	// With these settings and a write in each steadyLoad, the leader compacts its log more than once during a transfer.
	snapshotEntries, trailingLogs = 100, 25
	steadyLoad                    = 20 * time.Millisecond
	// One in leastWritesDivisor of those writes must succeed. They are sequential, so a slow machine skips some.
	leastWritesDivisor = 5
	// stateBytes takes 4 or 8 s on the links of drawLink.
	stateBytes, valueBytes = 4 << 20, 64 << 10
)

// behind returns the nodes that fall behind.
func (r *run) behind() []string { return append([]string{r.follower}, r.Mirrors()...) }

func (r *run) drawLink() nemesis.Link {
	if r.FormerLeader {
		return nemesis.Link{Delay: time.Millisecond, BytesPerSecond: 16 << 20}
	}
	roundTrip := pick(r, 40*time.Millisecond, 150*time.Millisecond, 150*time.Millisecond, 300*time.Millisecond)
	return nemesis.Link{Delay: roundTrip / 2, BytesPerSecond: pick(r, 512<<10, 1<<20)}
}

// mustPut writes one log entry. The cluster must have a healthy quorum.
func (r *run) mustPut(ctx context.Context, key, value string) {
	var err error
	if !eventually(ctx, setupTime, func() bool {
		_, err = r.putWithin(ctx, allowance, r.leader, key, value)
		return err == nil
	}) {
		r.violate("a healthy quorum accepts writes", "%v", err)
	}
}

// miss stops the nodes that fall behind, and writes small entries.
func (r *run) miss(ctx context.Context, entries int) {
	r.each(r.behind(), r.Kill)
	for i := 0; i < entries && ctx.Err() == nil; i++ {
		r.mustPut(ctx, "missed", fmt.Sprint(i))
	}
}

// missSnapshot stores a large state, and leaves nodes behind the start of the log. The follower has the large
// values already, so only a snapshot sends them again.
func (r *run) missSnapshot(ctx context.Context) {
	value := make([]byte, valueBytes)
	for i := range stateBytes / valueBytes {
		for j := range value {
			value[j] = 'a' + byte(r.random.IntN(26))
		}
		r.mustPut(ctx, fmt.Sprint("large-", i), string(value))
	}
	r.requireProgress(ctx, "a healthy cluster replicates", setupTime, r.all())
	r.miss(ctx, 2*snapshotEntries)
	r.pause(ctx, 2*time.Second, 5*time.Second) // the members check their thresholds once per second
}

// returnFarAway starts the nodes that are behind on a distant and narrow link, under continuing writes. The result
// reports the bytes that one of them has received since.
func (r *run) returnFarAway(ctx context.Context) (received func(id string) int) {
	r.link = r.drawLink()
	r.Logf("%v return with a round trip of %v and %d KiB/s", r.behind(), 2*r.link.Delay, r.link.BytesPerSecond>>10)
	before := map[string]int{}
	for _, id := range r.behind() {
		r.must(r.site.connect(id, r.link))
		before[id] = r.Received(id)
	}
	r.keepWriting(ctx, steadyLoad)
	r.each(r.behind(), r.Start)
	return func(id string) int { return r.Received(id) - before[id] }
}

// requireCatchUp requires that all nodes catch up in the time for so many bytes, and that the writes continue meanwhile.
// Without the latter, a leader that stalls its writes during a transfer would pass.
func (r *run) requireCatchUp(ctx context.Context, guarantee string, bytes int) {
	began, before := time.Now(), r.writes.Load()
	r.requireProgress(ctx, guarantee, r.timeFor(bytes), r.all())
	if writes, due := r.writes.Load()-before, int64(time.Since(began)/steadyLoad); writes < due/leastWritesDivisor && !r.FormerLeader {
		r.violate("writes continue during a catch-up", "%d of %d writes have succeeded", writes, due)
	}
}

func (r *run) distantLog(ctx context.Context) {
	r.begin(ctx)
	r.miss(ctx, missedEntries)
	r.returnFarAway(ctx)
	r.requireCatchUp(ctx, "bandwidth limits a catch-up by log", missedEntries*entryBytes)
	if status, err := r.Status(ctx, r.follower); err == nil && status.SnapshotIndex >= missedEntries {
		r.fail(fmt.Errorf("%s has caught up by a snapshot, so the log was not tested", r.follower))
	}
}

func (r *run) slowSnapshot(ctx context.Context) {
	r.begin(ctx)
	r.missSnapshot(ctx)
	received := r.returnFarAway(ctx)
	r.requireCatchUp(ctx, "bandwidth limits a catch-up by snapshot", stateBytes)
	for _, id := range r.behind() {
		switch bytes := received(id); {
		case bytes < stateBytes/2:
			r.fail(fmt.Errorf("%s has received only %d bytes, so no snapshot was tested", id, bytes))
		case bytes >= 2*stateBytes && !r.FormerLeader:
			r.violate("one snapshot is enough", "%s has received %d bytes for a state of %d", id, bytes, stateBytes)
		}
	}
}

// vanishDuringSnapshot removes a node's machine when the follower has received a part of its snapshot.
func (r *run) vanishDuringSnapshot(ctx context.Context, id string) {
	r.begin(ctx)
	r.missSnapshot(ctx)
	received := r.returnFarAway(ctx)
	// Near the end, the sender has written everything and waits for the response.
	part := stateBytes / 100 * pick(r, 10, 50, 93)
	if !eventually(ctx, r.timeFor(part), func() bool { return received(r.follower) >= part }) {
		r.violate("bandwidth limits a snapshot", "%s has received %d bytes after %v; want %d", r.follower, received(r.follower), r.timeFor(part), part)
	}
	r.vanish(id)
}

func (r *run) vanishedReceiver(ctx context.Context) {
	r.vanishDuringSnapshot(ctx, r.follower)
	r.pause(ctx, 0, 5*time.Second)
	r.replace(ctx, r.follower)
}

// vanishedSender requires progress before the leader returns. Among three members, the quorum then needs the receiver.
func (r *run) vanishedSender(ctx context.Context) {
	r.vanishDuringSnapshot(ctx, r.leader)
	r.requireProgress(ctx, "a snapshot from a vanished machine ends", detectionTime+electionTime+r.timeFor(stateBytes), r.allBut(r.leader))
	r.replace(ctx, r.leader)
}

// replace starts a vanished member at its new address, which is far away.
func (r *run) replace(ctx context.Context, id string) {
	r.must(r.site.connect(id, r.link))
	r.site.point(id, id)
	r.must(r.Start(id))
	r.requireProgress(ctx, "a vanished member catches up at a new address", detectionTime+r.timeFor(stateBytes), r.all())
}
