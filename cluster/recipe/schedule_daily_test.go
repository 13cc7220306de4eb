package recipe_test

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
	_ "time/tzdata" // the tests must pass on a machine without zone files

	"example.com/gstate/cluster/recipe"
	"example.com/gstate/internal/testkit/tier"
)

func TestDailyOnDaysWhenTheClocksChange(t *testing.T) {
	const layout = "2006-01-02 15:04 -0700"
	for _, test := range []struct {
		zone         string
		hour, minute int
		times        []string
	}{
		// robfig/cron skips the day in the first case, and has repeated it in the second.
		{"America/Los_Angeles", 2, 0, []string{"2014-03-08 02:00 -0800", "2014-03-09 03:00 -0700", "2014-03-10 02:00 -0700"}},
		{"America/Los_Angeles", 1, 0, []string{"2014-11-01 01:00 -0700", "2014-11-02 01:00 -0700", "2014-11-03 01:00 -0800"}},
		{"Europe/Berlin", 2, 30, []string{"2021-10-30 02:30 +0200", "2021-10-31 02:30 +0200", "2021-11-01 02:30 +0100"}},
		{"Australia/Lord_Howe", 2, 15, []string{"2020-10-03 02:15 +1030", "2020-10-04 02:30 +1100", "2020-10-05 02:15 +1100"}},
		{"Australia/Lord_Howe", 1, 45, []string{"2020-04-04 01:45 +1100", "2020-04-05 01:45 +1100", "2020-04-06 01:45 +1030"}},
		{"America/Santiago", 0, 0, []string{"2018-08-11 00:00 -0400", "2018-08-12 01:00 -0300", "2018-08-13 00:00 -0300"}},
		{"Pacific/Apia", 9, 0, []string{"2011-12-29 09:00 -1000", "2011-12-31 09:00 +1400", "2012-01-01 09:00 +1400"}},
		{"Europe/Berlin", 12, 0, []string{"2040-12-30 12:00 +0100", "2040-12-31 12:00 +0100", "2041-01-01 12:00 +0100", "2041-01-02 12:00 +0100"}},
	} {
		when := recipe.Daily(test.hour, test.minute, must(time.LoadLocation(test.zone))(t))
		at := must(time.Parse(layout, test.times[0]))(t)
		for _, want := range test.times[1:] {
			if at = when.Next(at); at.Format(layout) != want {
				t.Errorf("%s: got %s, want %s", test.zone, at.Format(layout), want)
			}
		}
	}
}

// watchClock is the oracle for Daily. It reads the clock each minute, and fires once for each date that it has
// seen, as soon as the clock shows that date's time or a later one.
func watchClock(zone *time.Location, hour, minute int, from, to time.Time) (times []time.Time) {
	seen := map[time.Time]bool{}
	var waiting []time.Time
	for at := from; at.Before(to); at = at.Add(time.Minute) {
		_, offset := at.In(zone).Zone()
		wall := at.UTC().Add(time.Duration(offset) * time.Second)
		if date := wall.Truncate(24 * time.Hour); !seen[date] {
			seen[date] = true
			waiting = append(waiting, date.Add(time.Duration(60*hour+minute)*time.Minute))
		}
		for len(waiting) > 0 && !wall.Before(waiting[0]) {
			times, waiting = append(times, at), waiting[1:]
		}
	}
	return times
}

func TestDailyAgreesWithWatchingTheClock(t *testing.T) {
	const day = 24 * time.Hour
	random, changes := rand.New(rand.NewPCG(1, 2)), 0
	for _, name := range []string{
		"Europe/Berlin", "America/New_York", "Australia/Lord_Howe", "Pacific/Apia", "Pacific/Kwajalein", "Pacific/Kiritimati", "America/Havana",
		"America/Sao_Paulo", "America/St_Johns", "America/Nuuk", "Antarctica/Troll", "Asia/Kathmandu", "Africa/Casablanca", "Asia/Pyongyang",
	} {
		zone := must(time.LoadLocation(name))(t)
		for at := time.Date(tier.Pick(2011, 1969), 1, 1, 0, 0, 0, 0, time.UTC); at.Year() < tier.Pick(2019, 2045); at = at.Add(day) {
			_, before := at.In(zone).Zone()
			if _, after := at.Add(day).In(zone).Zone(); before == after {
				continue
			}
			changes++
			for range tier.Pick(2, 12) {
				// The clocks change between 22:00 and 04:00.
				minutes := (22*60 + 15*random.IntN(25) + random.IntN(2)) % (24 * 60)
				when, want := recipe.Daily(minutes/60, minutes%60, zone), watchClock(zone, minutes/60, minutes%60, at.Add(-2*day), at.Add(4*day))
				for from := at.Add(-day); from.Before(at.Add(2 * day)); {
					next := want[slices.IndexFunc(want, from.Before)]
					if got := when.Next(from); !got.Equal(next) {
						t.Fatalf("%02d:%02d in %s after %v: got %v, want %v", minutes/60, minutes%60, name, from.In(zone), got, next.In(zone))
					}
					if from = from.Add(time.Duration(random.Int64N(int64(4 * time.Hour)))); from.After(next) {
						from = next
					}
				}
			}
		}
	}
	if changes < 100 {
		t.Errorf("only %d changes of the clocks were tested", changes)
	}
}
