package main

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
)

// arrivals measures the latency of writes that start at random times on all nodes, as a service's requests do.
func arrivals(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return nil, err
	}
	for _, rate := range o.Arrivals {
		load := Load{Kind: Arrivals, Lasts: o.Duration, Keys: keys, Bytes: valueBytes}
		load.Apart = time.Duration(len(numbers)) * time.Second / time.Duration(rate)
		done, cpu, err := f.measure(ctx, numbers, load)
		if err != nil {
			return nil, fmt.Errorf("at %d writes per second: %w", rate, err)
		}
		if done.Failed > 0 { // the percentiles would omit the slowest writes
			return nil, fmt.Errorf("%d writes failed at %d per second; one error was %q", done.Failed, rate, done.Error)
		}
		figures := done.figuresWithCPU(fmt.Sprintf("random arrivals at %d/s", rate), cpu, "µs per write")
		all = append(all, figures[1:]...) // the first is the achieved rate, which differs between systems only by chance
	}
	return all, nil
}

// Arrive runs a load of Arrivals.
func (w *Worker) Arrive(load Load, done *LoadResult) error {
	timer, err := newPreciseTimer()
	if err != nil {
		return err
	}
	defer timer.close()
	*done, err = runArrivals(load, keyOperation(w.member, load), timer.sleep)
	return err
}

// runArrivals starts operations as a Poisson process with a mean interval of load.Apart. No operation waits for
// another. Each is timed from its planned start, so a pause of the process counts for every operation that it delays.
func runArrivals(load Load, op operation, sleep func(time.Duration) error) (done LoadResult, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), load.Lasts+time.Duration(maxLatency))
	defer cancel()
	var running sync.WaitGroup
	var mu sync.Mutex // guards done and histogram
	histogram, began := newHistogram(), time.Now()
	interval := func() time.Duration { return time.Duration(rand.ExpFloat64() * float64(load.Apart)) }
	for offset := interval(); offset < load.Lasts; offset += interval() {
		planned := began.Add(offset)
		if err = sleep(time.Until(planned)); err != nil {
			break
		}
		running.Go(func() {
			err := op(ctx, 0, keyOf(rand.IntN(load.Keys)))
			latency := time.Since(planned)
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				done.Failed, done.Error = done.Failed+1, err.Error()
				return
			}
			done.Operations++
			histogram.RecordValue(min(max(int64(latency), minLatency), maxLatency))
		})
	}
	running.Wait()
	done.Took, done.Latencies = max(load.Lasts, time.Since(began)), histogram.Export()
	return done, err
}
