// Package histogram counts latencies and sizes without locks.
package histogram

import (
	"math/bits"
	"sync/atomic"
	"time"
)

// Histogram counts integers in power-of-two buckets: counts[i] covers (2^(i-1), 2^i]. The zero
// value is ready to use. An observation costs two atomic additions, whatever its weight.
type Histogram struct {
	counts [32]atomic.Uint64
	sum    atomic.Uint64
}

// Observe records value with a weight of times.
func (h *Histogram) Observe(value uint64, times int) {
	bucket := 0
	if value > 1 {
		bucket = min(bits.Len64(value-1), len(h.counts)-1)
	}
	h.counts[bucket].Add(uint64(times))
	h.sum.Add(value * uint64(times))
}

// ObserveDuration records d, in microseconds, with a weight of times.
func (h *Histogram) ObserveDuration(d time.Duration, times int) {
	h.Observe(uint64(max(d, 0).Microseconds()), times)
}

// Totals returns the number of observations and their sum.
func (h *Histogram) Totals() (count, sum uint64) {
	return h.Cumulative(len(h.counts) - 1), h.sum.Load()
}

// Cumulative returns how many observations were at most 2^exponent.
func (h *Histogram) Cumulative(exponent int) (count uint64) {
	for i := range exponent + 1 {
		count += h.counts[i].Load()
	}
	return count
}
