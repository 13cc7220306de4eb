package cluster

import (
	"math"
	"math/bits"
	"sync/atomic"
	"time"
)

// histogram counts whole numbers by their size: the count at place i is of those up
// to 2 to the power of i. Its zero value is empty. It takes two atomic additions,
// whatever is counted at once.
type histogram struct {
	counts [32]atomic.Uint64
	sum    atomic.Uint64
}

// observe counts a value so many times.
func (h *histogram) observe(value uint64, times int) {
	place := 0
	if value > 1 {
		place = min(bits.Len64(value-1), len(h.counts)-1)
	}
	h.counts[place].Add(uint64(times))
	h.sum.Add(value * uint64(times))
}

// took counts a duration so many times, in microseconds.
func (h *histogram) took(d time.Duration, times int) {
	h.observe(uint64(max(d, 0).Microseconds()), times)
}

// sample returns what was counted, in a unit, with bounds from 2 to the power of
// first up to that of last.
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

// totals returns how much was counted, and how often.
func (h *histogram) totals() (count, sum uint64) {
	for place := range h.counts {
		count += h.counts[place].Load()
	}
	return count, h.sum.Load()
}

// times is sample for durations, in seconds: from 64 microseconds to 17 seconds.
func (h *histogram) times() Sample { return h.sample(6, 24, 1e-6) }

// sizes is sample for the writes in a group.
func (h *histogram) sizes() Sample { return h.sample(0, 13, 1) }
