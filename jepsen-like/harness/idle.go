package harness

import "time"

// busyTime is the length of each busy period in a run with idle periods.
const busyTime = time.Minute

// idle reports whether the run is idle at the given time of the fault phase.
func (c Config) idle(at time.Duration) bool {
	return c.Quiet > 0 && at < c.Time && at%(busyTime+c.Quiet) >= busyTime
}

// busy returns the total length of the busy periods.
func (c Config) busy() time.Duration {
	if c.Quiet == 0 {
		return c.Time
	}
	cycle := busyTime + c.Quiet
	return c.Time/cycle*busyTime + min(c.Time%cycle, busyTime)
}

func (h *Harness) idle() bool { return h.config.idle(time.Since(h.began)) }
