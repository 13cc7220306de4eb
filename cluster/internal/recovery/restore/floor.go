package restore

import "time"

// A restored cluster must not reuse a revision that the backup's cluster issued after
// the backup was taken, and nothing records how many those were. So a restore moves
// the revision to the Unix time in microseconds. No cluster commits a million writes
// per second, so revisions never overtake that clock, however often and from whichever
// backup a cluster is restored. The clock stays below 2^53 until the year 2255.
const (
	// earliestClock (1987) and latestClock (2184) bound the readings that are plausible.
	// A later one would use up the revisions below 2^53.
	earliestClock = 1 << 49
	latestClock   = 3 << 51
	// clockSkew (1 minute) is how far a correct clock may be behind the backup's.
	clockSkew = 60_000_000
	// blindJump is how many revisions a restore skips if the clock is wrong.
	blindJump = 1 << 32
	// maxBlindAge (13 days) limits what the backup's age adds to blindJump.
	maxBlindAge = 1 << 40
)

// revisionFloor returns the lowest revision for the restore, at the time now, of a
// backup that was taken at the given time and revision.
//
// The jump applies only if the clock is evidently wrong. It puts the revisions ahead
// of the clock, where a later restore of an older backup could not get above them.
func revisionFloor(now, taken time.Time, revision uint64) uint64 {
	clock, saved := plausibleMicros(now), plausibleMicros(taken)
	if clock > revision && clock+clockSkew >= saved {
		return max(clock, saved)
	}
	// The age keeps successive restores of one backup apart.
	age := min(clock-min(clock, saved), maxBlindAge)
	if saved == 0 {
		age = 0
	}
	return max(saved, revision+blindJump+age)
}

// plausibleMicros returns t as Unix microseconds, or 0 if t cannot be right.
func plausibleMicros(t time.Time) uint64 {
	if t.Before(time.UnixMicro(earliestClock)) || t.After(time.UnixMicro(latestClock)) {
		return 0
	}
	return uint64(t.UnixMicro())
}
