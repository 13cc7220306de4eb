package reconfig

import (
	"testing"
	"time"
)

func TestPauseGrowsUntilAnHourPassesWithoutATransfer(t *testing.T) {
	now, leader := time.Now(), new(pause)
	// quiet is the time from the end of one pause to the next transfer.
	for i, step := range []struct{ quiet, want time.Duration }{
		{0, time.Minute},
		{2 * time.Minute, 5 * time.Minute},
		{time.Hour - time.Second, 25 * time.Minute},
		{0, time.Hour},
		{0, time.Hour},
		{time.Hour, time.Minute},
		{time.Hour, time.Minute},
	} {
		now = now.Add(step.quiet)
		successor := new(pause)
		successor.adopt(leader.get(now), now)
		successor.begin(now)
		if got := successor.get(now).Left; got != step.want {
			t.Fatalf("pause %d lasts for %v, want %v", i, got, step.want)
		}
		now, leader = now.Add(step.want), successor
	}
}
