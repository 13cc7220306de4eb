package recipe

import (
	"fmt"
	"time"

	"example.com/gstate/cluster"
)

// Timetable gives the times of a [Schedule]. The schedules of common cron libraries implement it.
type Timetable interface {
	// Next returns the first time after t, or the zero time if there is none. t is in the local
	// time zone, which may differ between instances.
	Next(t time.Time) time.Time
}

// Every returns the multiples of a positive interval, counted as by [time.Time.Truncate]:
// Every(time.Hour) is each full hour, and Every(24*time.Hour) is each midnight in UTC.
func Every(interval time.Duration) Timetable { return every(interval) }

type every time.Duration

func (e every) Next(t time.Time) time.Time { return t.Truncate(time.Duration(e)).Add(time.Duration(e)) }

// Missed is a rule for the times that a [Schedule] has missed.
type Missed uint8

const (
	// RunLatest fires the latest missed time, and skips the earlier ones.
	RunLatest Missed = iota
	// RunAll fires every missed time, in order.
	RunAll
	// RunNone skips every time that is more than 5 s ago, and is otherwise like RunLatest.
	RunNone
)

// onTime is how late a firing may start under RunNone. It covers a Raft election.
const onTime = 5 * time.Second

// nextTime calls when.Next, and rejects a result that would make a schedule fire without end.
func nextTime(when Timetable, t time.Time) (time.Time, error) {
	next := when.Next(t.Round(0).Local())
	if reached(next, t) {
		return next, fmt.Errorf("%w: When.Next(%v) is %v, must be later", cluster.ErrInvalid, t.Round(0), next)
	}
	return next, nil
}

// reached reports whether there is a time t, and it is not after now.
func reached(t, now time.Time) bool { return !t.IsZero() && !t.After(now) }

// latestTime returns the last time that is not after now. first is one such time.
func latestTime(when Timetable, first, now time.Time) time.Time {
	// Stepping keeps the phase of a timetable whose Next only adds an interval.
	const steps = 1000
	latest := first
	for range steps {
		next, err := nextTime(when, latest)
		if err != nil || !reached(next, now) {
			return latest
		}
		latest = next
	}
	// A long outage may have missed billions of times. Bisect: no time after high has been reached.
	for low, high := latest.Add(-1), now; high.Sub(low) > 1; {
		middle := low.Add(high.Sub(low) / 2)
		if next, err := nextTime(when, middle); err == nil && reached(next, now) {
			low, latest = middle, next
		} else {
			high = middle
		}
	}
	return latest
}
