package recipe_test

import (
	"context"
	"errors"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/cluster/clustertest"
	"example.com/gstate/cluster/recipe"
)

// cronLike has 03:00 on the days that it accepts. Like a cron library, it works in the zone of its argument,
// and looks five years ahead.
type cronLike func(day time.Time) bool

func (accepts cronLike) Next(t time.Time) time.Time {
	for day := range 5 * 366 {
		at := time.Date(t.Year(), t.Month(), t.Day()+day, 3, 0, 0, 0, t.Location())
		if at.After(t) && accepts(at) {
			return at
		}
	}
	return time.Time{}
}

func TestTimetableWithoutAZoneRunsInUTC(t *testing.T) {
	clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
		// The pointer differs from time.Local even on a host whose zone is UTC.
		when := cronLike(func(day time.Time) bool { return day.Location() == time.UTC })
		var r recorder
		runSchedule(t, c.Node("a"), recipe.ScheduleConfig{When: when}, r.fired)
		c.Advance(time.Second)
		status := must(scheduleOn(t, c.Node("a"), recipe.ScheduleConfig{}).Status())(t)
		if want := time.Now().Truncate(24 * time.Hour).Add(3 * time.Hour); !status.Next.Equal(want) {
			t.Errorf("the next time is %v, want %v", status.Next, want)
		}
	})
}

// onlyAt has one time.
type onlyAt time.Time

func (at onlyAt) Next(t time.Time) time.Time {
	if t.Before(time.Time(at)) {
		return time.Time(at)
	}
	return time.Time{}
}

func TestOnlyATimetableThatNeverHadATimeFails(t *testing.T) {
	for name, test := range map[string]struct {
		when recipe.Timetable
		want error
	}{
		"30 February":    {cronLike(func(d time.Time) bool { return d.Month() == time.February && d.Day() == 30 }), cluster.ErrInvalid},
		"29 February":    {cronLike(func(d time.Time) bool { return d.Month() == time.February && d.Day() == 29 }), context.DeadlineExceeded},
		"ended long ago": {cronLike(func(d time.Time) bool { return d.Year() == 1975 }), context.DeadlineExceeded},
		"just ended":     {onlyAt(time.Date(1999, 12, 31, 23, 59, 0, 0, time.UTC)), context.DeadlineExceeded},
		"only RunNow":    {onlyAt(time.Date(9999, 1, 1, 0, 0, 0, 0, time.UTC)), context.DeadlineExceeded},
	} {
		clustertest.Run(t, 1, func(t *testing.T, c *clustertest.Cluster) {
			var r recorder
			// The results of an earlier timetable say nothing about this one.
			_ = scheduleOn(t, c.Node("a"), recipe.ScheduleConfig{}).Run(within(t, 90*time.Second), r.fired)
			err := scheduleOn(t, c.Node("a"), recipe.ScheduleConfig{When: test.when}).Run(within(t, time.Minute), r.fired)
			if !errors.Is(err, test.want) {
				t.Errorf("%s: got %v, want %v", name, err, test.want)
			}
			r.want(t, "01:00")
		})
	}
}
