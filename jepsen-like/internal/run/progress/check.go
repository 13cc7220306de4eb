package progress

import (
	"context"
	"fmt"
	"time"

	"example.com/gstate/jepsen-like/internal/run/wait"
)

const (
	// allowance and roundTrips cover a node's start, its connections and the probe.
	allowance, roundTrips = 5 * time.Second, 20
	// electionTime covers an election with the default timeouts, and two split votes.
	electionTime = 8 * time.Second
	// detectionTime is how long a node may wait for a machine that has vanished.
	detectionTime = 20 * time.Second
	// setupTime limits the steps that have no fault.
	setupTime = time.Minute
	// longestLag is how far a node that has caught up may be behind.
	longestLag = 2 * time.Second
	pollPeriod = 100 * time.Millisecond
)

// timeFor returns the time in which a node must catch up if it lacks so many bytes. Half of the bandwidth
// is left to the continuing writes and to TCP.
func (r *run) timeFor(bytes int) time.Duration {
	if r.FormerLeader {
		return setupTime // round trips and flushes limit an older release
	}
	return allowance + roundTrips*2*r.link.Delay + 2*time.Duration(bytes)*time.Second/time.Duration(r.link.BytesPerSecond)
}

// requireProgress requires that each of the nodes catches up within limit.
func (r *run) requireProgress(ctx context.Context, guarantee string, limit time.Duration, ids []string) {
	began, writes := time.Now(), r.writes.Load()
	r.each(ids, func(id string) error {
		var behind error
		if !eventually(ctx, limit, func() bool {
			behind = r.probe(ctx, id)
			return behind == nil
		}) {
			r.violate(guarantee, "%s has not caught up after %v: %v", id, limit.Round(pollPeriod), behind)
		}
		return nil
	})
	if ctx.Err() == nil {
		r.Logf("%s: %v of %v, beside %d writes", guarantee, time.Since(began).Round(pollPeriod), limit.Round(pollPeriod), r.writes.Load()-writes)
	}
}

// probe returns nil if a node is ready and applies a write of its own within longestLag. That write follows all earlier
// writes, so a node that keeps receiving but stays behind does not pass.
func (r *run) probe(ctx context.Context, id string) error {
	status, err := r.Status(ctx, id)
	if err != nil {
		return err
	}
	if !status.Ready {
		return fmt.Errorf("it is not ready, at revision %d", status.Revision)
	}
	revision, err := r.putWithin(ctx, longestLag, id, "probe-"+id, time.Now().Format(time.RFC3339Nano))
	if err != nil {
		return fmt.Errorf("a write at revision %d: %w", status.Revision, err)
	}
	if status, err = r.Status(ctx, id); err == nil && status.Revision < revision {
		return fmt.Errorf("it is at revision %d of %d", status.Revision, revision)
	}
	return err
}

// requireAgreement requires that all nodes reach the same tree. The writes must have ended.
func (r *run) requireAgreement(ctx context.Context) {
	trees := map[string][]string{}
	if !eventually(ctx, setupTime, func() bool {
		clear(trees)
		for _, id := range r.all() {
			status, err := r.Status(ctx, id)
			tree := fmt.Sprintf("%s at revision %d", status.Digest, status.Revision)
			if err != nil {
				tree = fmt.Sprintf("unknown on %s: %v", id, err)
			}
			trees[tree] = append(trees[tree], id)
		}
		return len(trees) == 1
	}) {
		r.violate("all nodes end with the same tree", "the digests are %v", trees)
	}
}

// eventually reports whether a call of done that begins within limit returns true.
func eventually(ctx context.Context, limit time.Duration, done func() bool) bool {
	for began := time.Now(); ctx.Err() == nil && time.Since(began) <= limit; wait.For(ctx, pollPeriod) {
		if done() {
			return true
		}
	}
	return false
}
