package main

import (
	"context"
	"fmt"
	"time"
)

// missedWrites is too few for a snapshot, so every system sends them from its log.
const missedWrites = 4000

// catchUp returns a measurement of the time from a follower's restart until it has applied the writes that it missed.
func catchUp(missed int, roundTrip time.Duration) measurement {
	return func(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
		leader, followers, err := f.roles(ctx)
		if err != nil {
			return nil, err
		}
		behind := followers[0]
		if err := f.kill(behind); err != nil {
			return nil, err
		}
		// A single client gives each write its own log entry. It would take minutes with the delay.
		f.setRoundTrip(0)
		if err := f.call(ctx, leader, "Fill", Fill{To: missed, Clients: 1, Bytes: valueBytes}, new(struct{})); err != nil {
			return nil, err
		}
		f.setRoundTrip(roundTrip)
		began := time.Now()
		if err := f.start(ctx, behind); err != nil {
			return nil, err
		}
		if err := f.call(ctx, behind, "Await", keyOf(missed-1), new(struct{})); err != nil {
			return nil, err
		}
		return []Figure{timeFigure(fmt.Sprintf("catch-up of %d entries at %v RTT", missed, roundTrip), time.Since(began))}, nil
	}
}

// setRoundTrip changes the delay between the nodes of a fleet that has proxies.
func (f *fleet) setRoundTrip(roundTrip time.Duration) {
	for _, proxy := range f.proxies {
		proxy.setRoundTrip(roundTrip)
	}
}
