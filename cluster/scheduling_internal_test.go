package cluster

import (
	"testing"
	"time"
)

// A stopped process observes nothing during its pause, which a stall in virtual time cannot simulate.
func TestStoppedProcessIsNotShortOfCPU(t *testing.T) {
	var shortage cpuShortage
	now := time.Now()
	shortage.observe(0, now)
	now = now.Add(time.Minute)
	// The pause is a part of the mean delay for four measurements.
	for i, delay := range []time.Duration{15 * time.Second, 15 * time.Second, 15 * time.Second, 15 * time.Second, 0} {
		shortage.observe(delay, now)
		if got := shortage.delay(); got != 0 {
			t.Errorf("measurement %d after the pause reports a delay of %v", i, got)
		}
		now = now.Add(250 * time.Millisecond)
	}
}
