package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// paces are the rates of watched writes. At the first, each write still gets its own event. At the second,
// no later write can speed up its delivery.
var paces = []struct {
	name     string
	interval time.Duration
	count    int
}{
	{"200 writes/s", 5 * time.Millisecond, 600},
	{"1 write/s", time.Second, 8},
}

// watchLatency measures the time from a write's acknowledgement on the leader to its event on a follower.
func watchLatency(ctx context.Context, f *fleet, _ Options) (all []Figure, err error) {
	writer, watchers, err := f.roles(ctx)
	if err != nil {
		return nil, err
	}
	for _, pace := range paces {
		key := "watched at " + pace.name
		delays, err := f.watchLatencies(ctx, PacedWrites{Key: key, Count: pace.count, Apart: pace.interval}, writer, watchers[:1], 1)
		if err != nil {
			return nil, err
		}
		all = append(all, quantiles("watch after the acknowledgement, "+pace.name, delays)...)
	}
	return all, nil
}

// watchLatencies writes a key on one node while other nodes watch it. For each write, it returns the time
// from the acknowledgement (or see PacedWrites.FromIssue) until the last watcher had the event. An event
// that precedes the acknowledgement counts as 0.
func (f *fleet) watchLatencies(ctx context.Context, pace PacedWrites, writer int, watching []int, perNode int) (delays []time.Duration, err error) {
	for _, number := range watching {
		if err := f.call(ctx, number, "Watch", WatchSpec{Key: pace.Key, Count: perNode}, new(struct{})); err != nil {
			return nil, err
		}
	}
	var acknowledged []Timestamp
	if err := f.call(ctx, writer, "Write", pace, &acknowledged); err != nil {
		return nil, err
	}
	// An event that takes longer than this counts as missing.
	time.Sleep(time.Second)
	delays = make([]time.Duration, len(acknowledged))
	for _, number := range watching {
		var stamps []Timestamp
		if err := f.call(ctx, number, "Told", struct{}{}, &stamps); err != nil {
			return nil, err
		}
		if err := raiseLatencies(delays, acknowledged, stamps, perNode); err != nil {
			return nil, err
		}
	}
	return delays, nil
}

// raiseLatencies raises each delay to the time that the slowest watcher of one node took to see that
// write. If a watcher skipped a write, its next event counts for that write too.
func raiseLatencies(delays []time.Duration, acknowledged, events []Timestamp, watchers int) error {
	received := make([]int, watchers)
	for _, s := range events {
		for i := &received[s.Watcher]; *i <= s.Number; *i++ {
			delays[*i] = max(delays[*i], time.Duration(s.At-acknowledged[*i].At))
		}
	}
	if least := slices.Min(received); least < len(acknowledged) {
		return fmt.Errorf("of %d writes, a watcher received only the first %d", len(acknowledged), least)
	}
	return nil
}

// fanOutWatchers is the number of watchers of one key.
const fanOutWatchers = 1000

// fanOut measures the time until all watchers of a key have an event.
func fanOut(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	writer, watchers, err := f.roles(ctx)
	if err != nil {
		return nil, err
	}
	pace := PacedWrites{Key: "fan-out", Count: 20, Apart: 100 * time.Millisecond}
	delays, err := f.watchLatencies(ctx, pace, writer, watchers, fanOutWatchers/len(watchers))
	if err != nil {
		return nil, err
	}
	return quantiles("1,000 watchers have the event", delays), nil
}

// idleWatchers is the number of watchers per node, for 100,000 in total.
const idleWatchers = 100_000 / nodes

// idleWatches measures how much watches of other keys slow down writes. It measures without watches before
// and after, which cancels out a drift in the machine's speed.
func idleWatches(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	before, err := f.writeRate(ctx, o)
	if err != nil {
		return nil, err
	}
	for number := range nodes {
		if err := f.call(ctx, number, "Watch", WatchSpec{Key: "idle-", Count: idleWatchers, Own: true}, new(struct{})); err != nil {
			return nil, err
		}
	}
	beside, err := f.writeRate(ctx, o)
	if err != nil {
		return nil, err
	}
	for number := range nodes {
		if err := f.call(ctx, number, "Told", struct{}{}, new([]Timestamp)); err != nil {
			return nil, err
		}
	}
	after, err := f.writeRate(ctx, o)
	return []Figure{{Name: "writes beside 100,000 idle watches", Value: 200 * beside / (before + after), Unit: "% of those without"}}, err
}

// writeRate returns the writes per second of a saturating load, after a garbage collection and a warm-up.
// Starting or stopping watches would otherwise distort the rate: new memory is slow at first, and a heap
// target that is too high postpones the next collection.
func (f *fleet) writeRate(ctx context.Context, o Options) (float64, error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return 0, err
	}
	if _, err := f.usage(ctx); err != nil { // collects garbage
		return 0, err
	}
	if _, err := f.load(ctx, numbers, saturatingLoad(o.Duration)); err != nil {
		return 0, err
	}
	done, _, err := f.measure(ctx, numbers, saturatingLoad(o.Duration))
	return float64(done.Operations) / done.Took.Seconds(), err
}

// quantiles returns the median and the 99th percentile of delays.
func quantiles(name string, delays []time.Duration) []Figure {
	h := newHistogram()
	for _, wait := range delays {
		h.RecordValue(max(int64(wait), minLatency))
	}
	at := func(quantile float64) float64 { return float64(h.ValueAtQuantile(quantile)) / 1e6 }
	return []Figure{
		{Name: name + ", p50", Value: at(50), Unit: "ms", Less: true},
		{Name: name + ", p99", Value: at(99), Unit: "ms", Less: true},
	}
}
