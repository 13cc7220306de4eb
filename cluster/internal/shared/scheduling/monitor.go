// Package scheduling measures how long a node's goroutines wait for a CPU. The node shares its process with a
// service, whose load delays every step of a write although the node itself has little to do.
package scheduling

import (
	"context"
	"runtime"
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/shared/histogram"
	"example.com/gstate/cluster/internal/shared/lifecycle"
)

const (
	// interval is the time between two measurements. It is no multiple of 100 ms, the usual period of a CPU
	// quota, so that the measurements do not all fall into the part of that period in which the process runs.
	interval = 250 * time.Millisecond
	// recent is the number of measurements that Delay averages.
	recent = 4
)

// Monitor measures the scheduling delay. The zero value is ready for concurrent use.
type Monitor struct {
	// Delays has every measurement.
	Delays histogram.Histogram
	mean   atomic.Int64
}

// Delay returns the mean of the latest measurements, which span about one second.
func (m *Monitor) Delay() time.Duration { return time.Duration(m.mean.Load()) }

// Run measures until ctx is done. Tests in virtual time pass stall, which each measurement then calls and times.
func (m *Monitor) Run(ctx context.Context, stall func()) {
	var latest [recent]time.Duration
	var sum time.Duration
	for i := 0; ; i = (i + 1) % recent {
		wait := lifecycle.UntilTick(interval)
		due := time.Now().Add(wait)
		if !lifecycle.Sleep(ctx, wait) {
			return
		}
		// A timer's goroutine overtakes the run queue. One that the network wakes does not, so wait there too.
		runtime.Gosched()
		if stall != nil {
			stall()
		}
		delay := max(time.Since(due), 0)
		m.Delays.ObserveDuration(delay, 1)
		sum, latest[i] = sum+delay-latest[i], delay
		m.mean.Store(int64(sum / recent))
	}
}
