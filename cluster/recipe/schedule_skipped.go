package recipe

import (
	"cmp"
	"slices"
	"time"
)

// A clock that jumps ahead looks like an outage, so the schedule skips to that clock's time. It remembers what it has
// skipped, and an instance whose clock is in such a period continues there. DESIGN.md gives the reasons.

// maxUnfired bounds the periods that a record keeps.
const maxUnfired = 8

// period is the times strictly between After and Before. A zero Before means that it has no end.
type period struct {
	After  time.Time `json:"after"`
	Before time.Time `json:"before,omitzero"`
}

func (p period) length() time.Duration { return p.Before.Sub(p.After) }

// endsAfter reports whether the period ends after t.
func (p period) endsAfter(t time.Time) bool { return !reached(p.Before, t) }

// compareEnds orders periods by their end.
func compareEnds(a, b period) int {
	if a.Before.IsZero() || b.Before.IsZero() {
		return b.Before.Compare(a.Before)
	}
	return a.Before.Compare(b.Before)
}

// current returns the period in which the record's times fire.
func (r scheduleRecord) current() period { return period{r.Since, r.Until} }

// remember adds p to the record's periods. If they are too many, it drops the shortest of the others, but not the last.
func (r *scheduleRecord) remember(p period) {
	all := slices.Clone(r.Unfired)
	if len(all) >= maxUnfired {
		shortest := slices.MinFunc(all[:len(all)-1], func(a, b period) int { return cmp.Compare(a.length(), b.length()) })
		all = slices.DeleteFunc(all, func(other period) bool { return other == shortest })
	}
	r.Unfired = append(all, p)
	slices.SortStableFunc(r.Unfired, compareEnds)
}

// forgetPast drops the periods that have passed for a correct clock too. If this clock has skipped periods by jumping, it
// is ahead by at most their total length.
func (r *scheduleRecord) forgetPast(now time.Time) {
	earliest := now
	for _, p := range r.Unfired {
		if !p.endsAfter(now) {
			earliest = earliest.Add(-p.length())
		}
	}
	r.Unfired = slices.DeleteFunc(slices.Clone(r.Unfired), func(p period) bool { return !p.endsAfter(earliest) })
}

// movedTo returns the record with the period of a clock that shows now as the current one. ok is false if it
// is the current one already. The result has no Next and no unfinished scheduled firing.
func (r scheduleRecord) movedTo(now time.Time) (moved scheduleRecord, ok bool) {
	current := r.current()
	i := slices.IndexFunc(r.Unfired, func(p period) bool {
		if compareEnds(p, current) < 0 {
			return p.endsAfter(now.Add(toleratedSkew)) // after an outage, a clock that is a little slow must not go back
		}
		return !current.endsAfter(now) && p.endsAfter(now)
	})
	if i < 0 {
		return r, false
	}
	moved = r.entering(i)
	moved.remember(current)
	return moved, true
}

// following returns the record in the period after the current one, if Next is beyond that. The result then has no Next.
func (r scheduleRecord) following() (next scheduleRecord, ok bool) {
	i := slices.IndexFunc(r.Unfired, func(p period) bool { return compareEnds(p, r.current()) > 0 })
	if i < 0 || reached(r.Next, r.Until.Add(-1)) {
		return r, false
	}
	return r.entering(i), true
}

// entering returns the record with Unfired[i] in the place of the current period.
func (r scheduleRecord) entering(i int) scheduleRecord {
	p := r.Unfired[i]
	return scheduleRecord{Since: p.After, Until: p.Before, Unfired: slices.Delete(slices.Clone(r.Unfired), i, i+1), Last: r.Last, Manual: r.Manual}
}
