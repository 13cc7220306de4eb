package recipe

import (
	"fmt"
	"time"

	"example.com/gstate/cluster"
)

// Timetable gives the times of a [Schedule]. The schedules of common cron libraries implement it.
type Timetable interface {
	// Next returns the first time after t, or the zero time if there is none. The result may have random
	// jitter; the schedule then keeps one result for each firing.
	// t is in UTC, so a cron expression that names no zone means UTC on every instance.
	//
	// If Next panics or returns a time that is not after t, the schedule reports that to
	// [ScheduleConfig].Failed, and continues from the first later t for which Next works.
	Next(t time.Time) time.Time
}

// Every returns the multiples of a positive interval, counted as by [time.Time.Truncate]:
// Every(time.Hour) is each full hour, and Every(24*time.Hour) is each midnight in UTC.
func Every(interval time.Duration) Timetable { return every(interval) }

type every time.Duration

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// validateTimetable rejects a timetable that can never work.
func validateTimetable(when Timetable) error {
	switch when := when.(type) {
	case nil:
		return fmt.Errorf("%w: When is nil", cluster.ErrInvalid)
	case daily:
		return when.validate()
	}
	times := guardedTimetable{when: when}
	if times.Next(time.Now()); times.stuck {
		return times.fault
	}
	return nil
}

// errNoTime is the error for a timetable that neverHadTime.
var errNoTime = fmt.Errorf("%w: When has no time in the past or the future, like 30 February; correct it, "+
	"or give it a time in the year 9999 if only RunNow is to fire", cluster.ErrInvalid)

// neverHadTime reports whether a timetable has no time at all, as opposed to having ended. It asks once for each
// year back to 1970, because cron libraries look only a few years ahead.
func neverHadTime(when Timetable, now time.Time) bool {
	for t := now; t.Year() >= 1970; t = t.AddDate(-1, 0, 0) {
		var next time.Time
		err := protect(func() error {
			next = when.Next(t)
			return nil
		})
		if err != nil || !next.IsZero() {
			return false
		}
	}
	return true
}

// guardedTimetable steps over the faults of a Timetable, and remembers the first.
type guardedTimetable struct {
	when Timetable
	// fault describes the first call that failed, and faultAt is its argument.
	fault   error
	faultAt time.Time
	// stuck reports that no later argument worked either.
	stuck bool
}

// call calls Next once. The result is in UTC.
func (g *guardedTimetable) call(t time.Time) (next time.Time, ok bool) {
	t = t.Round(0).UTC()
	err := protect(func() error {
		if next = g.when.Next(t).UTC(); reached(next, t) {
			return fmt.Errorf("the result %v is not later", next)
		}
		return nil
	})
	if err != nil && g.fault == nil {
		g.fault, g.faultAt = fmt.Errorf("%w: When.Next(%v): %w", cluster.ErrInvalid, t, err), t
	}
	if err != nil || next.Year() > 9999 { // such a year stands for never, and cannot be stored
		next = time.Time{}
	}
	return next, err == nil
}

// Next returns the first time after t, or the zero time. A fault may cover one instant or hours, so Next
// doubles its distance from t until a call works, and then bisects to the end of the fault.
func (g *guardedTimetable) Next(t time.Time) time.Time {
	const horizon = 100 * 365 * 24 * time.Hour
	var bad, good time.Duration
	next, ok := g.call(t)
	for !ok {
		if good > horizon {
			g.stuck = true
			return time.Time{}
		}
		bad, good = good, max(1, 2*good)
		next, ok = g.call(t.Add(good))
	}
	for good-bad > 1 {
		middle := bad + (good-bad)/2
		if earlier, ok := g.call(t.Add(middle)); ok {
			good, next = middle, earlier
		} else {
			bad = middle
		}
	}
	return next
}

// nextOrStored is like Next, but returns stored if the timetable has jitter and could have given that time.
// Otherwise each new result would look like the time of a new timetable.
func (g *guardedTimetable) nextOrStored(t, stored time.Time) time.Time {
	const samples = 32
	next := g.Next(t)
	if next.IsZero() || next.Equal(stored) || !stored.After(t) {
		return next
	}
	low, high := next, next
	for range samples {
		switch sample, _ := g.call(t); {
		case sample.IsZero():
			return next
		case sample.Before(low):
			low = sample
		case sample.After(high):
			high = sample
		}
		// The samples cover only a part of the jitter's range.
		if spread := high.Sub(low); low.Sub(stored) <= spread && stored.Sub(high) <= spread {
			return stored.UTC()
		}
	}
	return next
}

// latestTime returns the last time that is not after now. first is one such time.
func latestTime(when Timetable, first, now time.Time) time.Time {
	// Stepping keeps the phase of a timetable whose Next only adds an interval.
	const steps = 1000
	latest := first
	for range steps {
		next := when.Next(latest)
		if !reached(next, now) {
			return latest
		}
		latest = next
	}
	// A long outage may have missed billions of times. Bisect: no time after high has been reached.
	for low, high := latest.Add(-1), now; high.Sub(low) > 1; {
		middle := low.Add(high.Sub(low) / 2)
		if next := when.Next(middle); reached(next, now) {
			low, latest = middle, next
		} else {
			high = middle
		}
	}
	return latest
}

// reached reports whether there is a time t, and it is not after now.
func reached(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }
