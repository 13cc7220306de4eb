package main

import (
	"context"
	"fmt"
	"slices"
	"time"
)

// The watched writes: far enough apart that each is told by itself, and one in a
// second that no other write follows.
var paces = []struct {
	name  string
	apart time.Duration
	count int
}{
	{"200 writes/s", 5 * time.Millisecond, 600},
	{"1 write/s", time.Second, 8},
}

func watchLatency(ctx context.Context, f *fleet, _ Options) (all []Figure, err error) {
	writer, watchers, err := f.apart(ctx)
	if err != nil {
		return nil, err
	}
	for _, pace := range paces {
		key := "watched at " + pace.name
		waits, err := f.watchWaits(ctx, Pace{Key: key, Count: pace.count, Apart: pace.apart}, writer, watchers[:1], 1)
		if err != nil {
			return nil, err
		}
		all = append(all, quantiles("watch after the acknowledgement, "+pace.name, waits)...)
	}
	return all, nil
}

// apart returns a node that writes, the leader, and the others, which watch.
func (f *fleet) apart(ctx context.Context) (writer int, watchers []int, err error) {
	if writer, err = f.leader(ctx); err != nil {
		return 0, nil, err
	}
	watchers, err = f.followers(ctx)
	return writer, watchers, err
}

// watchWaits lets a node write a key that others watch, and returns for each write how
// long after its acknowledgement (or see Pace.FromIssue) the last of the watchers was told.
// One that was told before counts as told at once.
func (f *fleet) watchWaits(ctx context.Context, pace Pace, writer int, watching []int, each int) (waits []time.Duration, err error) {
	for _, number := range watching {
		if err := f.call(ctx, number, "Watch", Audience{Key: pace.Key, Count: each}, new(struct{})); err != nil {
			return nil, err
		}
	}
	var acknowledged []Stamp
	if err := f.call(ctx, writer, "Write", pace, &acknowledged); err != nil {
		return nil, err
	}
	// What comes later than this is not waited for: it is missing then.
	time.Sleep(time.Second)
	waits = make([]time.Duration, len(acknowledged))
	for _, number := range watching {
		var stamps []Stamp
		if err := f.call(ctx, number, "Told", struct{}{}, &stamps); err != nil {
			return nil, err
		}
		if err := lengthen(waits, acknowledged, stamps, each); err != nil {
			return nil, err
		}
	}
	return waits, nil
}

// lengthen makes each of waits as long as it took until all watchers of one node were told of
// that write. One that a watcher has passed over counts as told with the next that it has heard.
func lengthen(waits []time.Duration, acknowledged, told []Stamp, watchers int) error {
	heard := make([]int, watchers)
	for _, s := range told {
		for i := &heard[s.Watcher]; *i <= s.Number; *i++ {
			waits[*i] = max(waits[*i], time.Duration(s.At-acknowledged[*i].At))
		}
	}
	if least := slices.Min(heard); least < len(acknowledged) {
		return fmt.Errorf("of %d writes, a watcher received only the first %d", len(acknowledged), least)
	}
	return nil
}

// audience is how many watchers there are of one change.
const audience = 1000

func fanOut(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	writer, watchers, err := f.apart(ctx)
	if err != nil {
		return nil, err
	}
	pace := Pace{Key: "fan-out", Count: 20, Apart: 100 * time.Millisecond}
	waits, err := f.watchWaits(ctx, pace, writer, watchers, audience/len(watchers))
	if err != nil {
		return nil, err
	}
	return quantiles("1,000 watchers told", waits), nil
}

// idleWatchers are on each node: 100,000 on all.
const idleWatchers = 100_000 / nodes

// idleWatches measures what watches of other keys cost the writes, between two loads
// without any, so that a machine that becomes slower does not count.
func idleWatches(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	before, err := f.writeRate(ctx, o)
	if err != nil {
		return nil, err
	}
	for number := range nodes {
		if err := f.call(ctx, number, "Watch", Audience{Key: "idle-", Count: idleWatchers, Own: true}, new(struct{})); err != nil {
			return nil, err
		}
	}
	beside, err := f.writeRate(ctx, o)
	if err != nil {
		return nil, err
	}
	for number := range nodes {
		if err := f.call(ctx, number, "Told", struct{}{}, new([]Stamp)); err != nil {
			return nil, err
		}
	}
	after, err := f.writeRate(ctx, o)
	return []Figure{{Name: "writes beside 100,000 idle watches", Value: 200 * beside / (before + after), Unit: "% of those without"}}, err
}

// writeRate returns the writes a second of a busy load, when the heap has the size that goes with
// what is in it now. That watches have just come or gone is not to be measured: new memory is
// slow at first, and what has become garbage spares the collector for a while.
func (f *fleet) writeRate(ctx context.Context, o Options) (float64, error) {
	numbers, err := f.everywhere(ctx)
	if err != nil {
		return 0, err
	}
	if _, err := f.usage(ctx); err != nil { // collects the garbage
		return 0, err
	}
	if _, err := f.load(ctx, numbers, busy(o.Lasts)); err != nil {
		return 0, err
	}
	done, _, err := f.measure(ctx, numbers, busy(o.Lasts))
	return float64(done.Operations) / done.Took.Seconds(), err
}

// quantiles returns the middle and the end of some waits.
func quantiles(name string, waits []time.Duration) []Figure {
	h := newHistogram()
	for _, wait := range waits {
		h.RecordValue(max(int64(wait), leastLatency))
	}
	at := func(quantile float64) float64 { return float64(h.ValueAtQuantile(quantile)) / 1e6 }
	return []Figure{
		{Name: name + ", p50", Value: at(50), Unit: "ms", Less: true},
		{Name: name + ", p99", Value: at(99), Unit: "ms", Less: true},
	}
}
