package load

import (
	"sync/atomic"
	"time"

	"example.com/gstate/cluster/internal/resources/ratelimit"
)

// logRate is the rate at which refusals of one kind are logged.
var logRate = ratelimit.Rate{Count: 6, Per: time.Minute, Burst: 5}

// Refusals counts the refused requests of one kind. The zero value is ready, and safe for concurrent use.
type Refusals struct {
	total, suppressed atomic.Uint64
	lines             ratelimit.Bucket
}

// Add counts a refusal, and reports whether to log it. suppressed is then the number since the last log line.
func (r *Refusals) Add() (log bool, suppressed uint64) {
	r.total.Add(1)
	if r.lines.Take(logRate) > 0 {
		r.suppressed.Add(1)
		return false, 0
	}
	return true, r.suppressed.Swap(0)
}

// Total returns the number of refusals.
func (r *Refusals) Total() uint64 { return r.total.Load() }
