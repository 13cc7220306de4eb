package history

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/hashicorp/go-hclog"

	"example.com/gstate/cluster/internal/reads/applied"
	"example.com/gstate/cluster/internal/shared/lifecycle"
)

const (
	// maxSegmentSpan limits the time from the first to the last change of a segment. The first change
	// stays that much longer than Options.Age, which counts against the deadline for erasing a removed value.
	maxSegmentSpan = 15 * time.Minute
	// recentGrace is how much longer than Options.Age the recent changes are served from memory. With it,
	// watches can resume after a short interruption however low that age is.
	recentGrace = time.Hour
	// expiryInterval is how often a node without a store looks for recent changes that are too old.
	expiryInterval = time.Minute
)

// sealDue reports whether the open segment has been open for long enough, or has expired already. mu must be held.
func (s *Store) sealDue() bool {
	opened := span{at: s.mu.opened.UnixMilli()}
	return opened.age() > min(s.opt.Age/segmentsPerLimit, maxSegmentSpan) || s.mu.open.age() > s.opt.Age
}

// timeOf returns the time from which the age of a change counts. That is the leader's time, if the change has one, so
// that a member which replays the log or catches up late does not keep the change for longer.
func timeOf(stamp int64, now time.Time) time.Time {
	if stamp == 0 || stamp > now.UnixMicro() {
		return now
	}
	return time.UnixMicro(stamp)
}

// stillRecent returns the spans that have changes which are served as recent ones, and the revision before all such changes.
func stillRecent(recent *applied.Publisher, spans []span) (_ []span, oldest uint64) {
	oldest = max(recent.OldestRevision(), recent.Floor())
	return slices.DeleteFunc(spans, func(seg span) bool { return seg.last <= oldest }), oldest
}

// expireRecent ends the recent changes in spans once they are too old, and returns the spans that may still be served. held
// is the revision of the slowest cursor.
func expireRecent(recent *applied.Publisher, spans []span, age time.Duration, held uint64) []span {
	spans, _ = stillRecent(recent, spans)
	for _, seg := range spans {
		if seg.last > held || seg.age()-recentGrace <= age {
			break
		}
		recent.Expire(seg.last)
	}
	return spans
}

// ExpireRecent ends the recent changes of a node without a store once they are too old, until ctx is done. A mirror
// applies the limits of its member, because the floor that this raises also keeps it from fetching changes.
func (r *Reader) ExpireRecent(ctx context.Context, log hclog.Logger) {
	var spans []span
	var stopped stoppedReactions
	for lifecycle.AwaitTick(ctx, expiryInterval) {
		spans = r.appendRecent(spans)
		if r.Applied.IsBehind() {
			continue // the state may lack cursors
		}
		member := *r.remote.Load()
		ages := cmp.Or(member.Ages, r.Ages)
		cursors := stopped.holding(r.Applied.State(), ages, log, func(revision uint64) time.Time { return madeBy(spans, revision) })
		held := slowest(cursors, r.retained())
		if member.Age == 0 { // a member of v0.11.0 does not report its limits, which may exceed the mirror's own
			held = min(held, member.Oldest)
		}
		spans = expireRecent(r.Applied, spans, ages.Age, held)
	}
}

// appendRecent extends spans to the newest change, with one span for each expiryInterval. It drops those that are not recent.
func (r *Reader) appendRecent(spans []span) []span {
	spans, after := stillRecent(r.Applied, spans)
	if len(spans) > 0 {
		after = spans[len(spans)-1].last
	}
	state, segments, _ := r.Applied.Since(after)
	now, interval := time.Now(), expiryInterval.Milliseconds()
	for change := range applied.ChangesUpTo(segments, state.Tree.Revision()) {
		if change.Revision <= after {
			continue
		}
		at := timeOf(change.Time, now).UnixMilli()
		if len(spans) == 0 || spans[len(spans)-1].at/interval != at/interval {
			spans = append(spans, span{after: after})
		}
		last := &spans[len(spans)-1]
		last.last, last.at, after = change.Revision, at, change.Revision
	}
	return spans
}
