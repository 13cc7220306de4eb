package propose

import "time"

const (
	// UnpacedBatches is how many batches may be in flight before Pace delays the next one.
	UnpacedBatches = 6
	// batchesPerRoundTrip bounds the delay: on average, a write waits for half of this fraction
	// of its latency.
	batchesPerRoundTrip = 16
)

// Pace returns when the next batch may be sent, given how many are in flight and when the oldest and
// the newest of them were sent. A fixed limit alone would let a long link carry its batches in
// bursts, and make later writes wait for a whole round trip. Pace spreads them evenly instead.
func Pace(inFlight int, oldest, newest time.Time) time.Time {
	if inFlight < UnpacedBatches {
		return newest
	}
	return newest.Add(newest.Sub(oldest) / batchesPerRoundTrip)
}
