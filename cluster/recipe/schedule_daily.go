package recipe

import (
	"fmt"
	"time"

	"example.com/gstate/cluster"
)

// Daily returns the timetable of one time on each calendar day in zone, also on days when the clocks change.
// A time that occurs twice fires at its first occurrence. A time that the clocks skip fires at the moment of
// the change: 02:30 fires at 03:00. A date that the zone skips entirely does not fire.
//
// [NewSchedule] rejects the timetable unless hour is from 0 to 23, minute is from 0 to 59 and zone is not nil.
func Daily(hour, minute int, zone *time.Location) Timetable { return daily{hour, minute, zone} }

type daily struct {
	hour, minute int
	zone         *time.Location
}

func (d daily) validate() error {
	switch {
	case d.hour < 0 || d.hour > 23:
		return fmt.Errorf("%w: the hour of Daily is %d, must be from 0 to 23", cluster.ErrInvalid, d.hour)
	case d.minute < 0 || d.minute > 59:
		return fmt.Errorf("%w: the minute of Daily is %d, must be from 0 to 59", cluster.ErrInvalid, d.minute)
	case d.zone == nil:
		return fmt.Errorf("%w: the zone of Daily is nil", cluster.ErrInvalid)
	}
	return nil
}

func (d daily) Next(t time.Time) time.Time {
	if d.validate() != nil {
		return time.Time{}
	}
	for year, month, day := t.In(d.zone).Date(); ; day++ {
		at := d.firstShowing(time.Date(year, month, day, d.hour, d.minute, 0, 0, time.UTC))
		midnight := time.Date(year, month, day, 0, 0, 0, 0, time.UTC)
		if at.After(t) && d.firstShowing(midnight).Before(d.firstShowing(midnight.AddDate(0, 0, 1))) {
			return at
		}
	}
}

// firstShowing returns the first instant at which the zone's clocks show at least what wall shows in UTC.
// time.Date does not define its result for a time that is skipped or repeated.
func (d daily) firstShowing(wall time.Time) time.Time {
	const maxOffset = 26 * time.Hour
	for start := wall.Add(-maxOffset).In(d.zone); ; {
		_, offset := start.Zone()
		at := wall.Add(-time.Duration(offset) * time.Second).In(d.zone)
		if at.Before(start) {
			return start
		}
		_, end := start.ZoneBounds()
		if !end.IsZero() && !end.After(start) { // ZoneBounds can end a leap year a day early
			end = start.Add(time.Hour)
		}
		if end.IsZero() || at.Before(end) {
			return at
		}
		start = end
	}
}
