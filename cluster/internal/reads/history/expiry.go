package history

import (
	"slices"
	"time"
)

const (
	// maxSegmentSpan limits the time from the first to the last change of a segment. The first change
	// stays that much longer than Options.Age, which counts against the deadline for erasing a removed value.
	maxSegmentSpan = 15 * time.Minute
	// recentGrace is how much longer than Options.Age the recent changes are served from memory. With it,
	// watches can resume after a short interruption however low that age is.
	recentGrace = time.Hour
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

// expireRecent ends the recent changes whose files trim has dropped, once they are too old. held is the revision of
// the slowest cursor. mu must be held.
func (s *Store) expireRecent(held uint64) {
	oldest := max(s.opt.Applied.OldestRevision(), s.opt.Applied.Floor())
	s.mu.dropped = slices.DeleteFunc(s.mu.dropped, func(seg span) bool { return seg.last <= oldest })
	for _, seg := range s.mu.dropped {
		if seg.last > held || seg.age()-recentGrace <= s.opt.Age {
			return
		}
		s.opt.Applied.Expire(seg.last)
	}
}
