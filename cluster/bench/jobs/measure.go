package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// instances is the number of gstate members or River clients.
	instances = 3
	// idleWorkers wait for the jobs whose delay is measured. Those jobs are put putInterval apart.
	idleWorkers = 30
	putInterval = 10 * time.Millisecond
	// timeout bounds one measurement.
	timeout = 2 * time.Minute
)

// job is the value of a job.
type job struct {
	Number int `json:"number"`
}

// system is a running, initially empty queue.
type system interface {
	// fill adds the jobs 0 to count-1 as fast as possible.
	fill(ctx context.Context, count int) error
	// put adds one job through the given instance.
	put(ctx context.Context, instance int, j job) error
	// work runs workers on one instance until ctx is done. Each calls start for every job.
	work(ctx context.Context, instance, workers int, start func(job)) error
	// unfinished returns the number of jobs that are not recorded as done.
	unfinished(ctx context.Context) (int, error)
	close() error
}

type figure struct {
	name  string
	value float64
}

// measurement measures a new system.
type measurement func(ctx context.Context, s system) ([]figure, error)

func (p plan) measurements() (all []measurement) {
	for _, workers := range p.workers {
		all = append(all, rate(workers, cmp.Or(p.backlog, min(max(500*workers, 3000), 30_000))))
	}
	if p.delays > 0 {
		all = append(all, delay(p.delays))
	}
	return all
}

// rate measures how many jobs of a backlog start per second.
func rate(workers, count int) measurement {
	return func(ctx context.Context, s system) ([]figure, error) {
		if err := s.fill(ctx, count); err != nil {
			return nil, err
		}
		starts, err := workOff(ctx, s, workers, count, func(context.Context) error { return nil })
		if err != nil {
			return nil, err
		}
		took := slices.MaxFunc(starts, time.Time.Compare).Sub(slices.MinFunc(starts, time.Time.Compare))
		return []figure{{fmt.Sprintf("jobs per second, %d workers", workers), float64(count-1) / took.Seconds()}}, nil
	}
}

// delay measures the time from put to start while the workers are idle.
func delay(count int) measurement {
	return func(ctx context.Context, s system) ([]figure, error) {
		puts := make([]time.Time, count)
		starts, err := workOff(ctx, s, idleWorkers, count, func(ctx context.Context) error {
			time.Sleep(500 * time.Millisecond) // the workers start and connect
			for i := range puts {
				puts[i] = time.Now()
				if err := s.put(ctx, i%instances, job{i}); err != nil {
					return err
				}
				time.Sleep(putInterval)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
		delays := make([]float64, count)
		for i := range delays {
			delays[i] = starts[i].Sub(puts[i]).Seconds() * 1000
		}
		slices.Sort(delays)
		return []figure{{"put to start, median, ms", delays[count/2]}, {"put to start, p99, ms", delays[count*99/100]}}, nil
	}
}

// workOff runs the workers and produce until count jobs are done, and returns when each job started.
func workOff(ctx context.Context, s system, workers, count int, produce func(context.Context) error) ([]time.Time, error) {
	ctx, cancelTimeout := context.WithTimeout(ctx, timeout)
	defer cancelTimeout()
	ctx, stop := context.WithCancelCause(ctx)
	var running sync.WaitGroup
	defer running.Wait()
	defer stop(nil)

	starts, seen := make([]time.Time, count), make([]atomic.Bool, count)
	var started atomic.Int64
	allStarted := make(chan struct{})
	start := func(j job) {
		if seen[j.Number].Swap(true) {
			stop(fmt.Errorf("job %d started twice", j.Number))
			return
		}
		if starts[j.Number] = time.Now(); started.Add(1) == int64(count) {
			close(allStarted)
		}
	}
	for i := range instances {
		running.Go(func() { stop(s.work(ctx, i, workers/instances, start)) })
	}
	if err := produce(ctx); err != nil {
		return nil, errors.Join(err, context.Cause(ctx))
	}
	select {
	case <-allStarted:
	case <-ctx.Done():
		return nil, fmt.Errorf("%d of %d jobs started: %w", started.Load(), count, context.Cause(ctx))
	}
	for {
		if left, err := s.unfinished(ctx); err != nil || left == 0 {
			return starts, errors.Join(err, context.Cause(ctx))
		}
		time.Sleep(20 * time.Millisecond)
	}
}
