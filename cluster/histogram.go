package cluster

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// histogram counts integers in power-of-two buckets: counts[i] covers (2^(i-1), 2^i]. The zero
// value is ready to use. An observation costs two atomic additions, whatever its weight.
type histogram struct {
	counts [32]atomic.Uint64
	sum    atomic.Uint64
}

// observe records value with a weight of times.
func (h *histogram) observe(value uint64, times int) {
	place := 0
	if value > 1 {
		place = min(bits.Len64(value-1), len(h.counts)-1)
	}
	h.counts[place].Add(uint64(times))
	h.sum.Add(value * uint64(times))
}

// observeDuration records d, in microseconds, with a weight of times.
func (h *histogram) observeDuration(d time.Duration, times int) {
	h.observe(uint64(max(d, 0).Microseconds()), times)
}

// sample returns cumulative buckets with upper bounds from 2^first to 2^last, scaled by unit.
func (h *histogram) sample(first, last int, unit float64) Sample {
	var s Sample
	var count uint64
	for place := range h.counts {
		count += h.counts[place].Load()
		if first <= place && place <= last {
			s.Buckets = append(s.Buckets, Bucket{UpTo: math.Ldexp(unit, place), Count: count})
		}
	}
	s.Buckets = append(s.Buckets, Bucket{UpTo: math.Inf(1), Count: count})
	s.Value = float64(h.sum.Load()) * unit
	return s
}

// totals returns the number of observations and their sum.
func (h *histogram) totals() (count, sum uint64) {
	for place := range h.counts {
		count += h.counts[place].Load()
	}
	return count, h.sum.Load()
}

// times returns the sample of a histogram of durations, in seconds, from 64 µs to 17 s.
func (h *histogram) times() Sample { return h.sample(6, 24, 1e-6) }

// sizes returns the sample of a histogram of batch sizes, from 1 to 8192 writes.
func (h *histogram) sizes() Sample { return h.sample(0, 13, 1) }
