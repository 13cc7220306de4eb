package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/bench/system"
)

const (
	// soloStarts is how many mirrors start alone. soloPause separates them, because a member
	// of gstate reuses an encoded snapshot for 2 s, and each start is to pay for its own.
	soloStarts = 3
	soloPause  = 2500 * time.Millisecond
	// mirrorWriteInterval lets all mirrors see one write before the next is issued, even on two cores.
	mirrorWriteInterval = 25 * time.Millisecond
	// sampleInterval separates two readings of the members' resident memory.
	sampleInterval = 10 * time.Millisecond
)

// mirrors measures processes that keep a copy of all items without being members.
func mirrors(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	if system.Mirrors()[f.system] == nil {
		return nil, nil
	}
	if err := f.fill(ctx, o.Items); err != nil {
		return nil, err
	}
	if err := f.awaitReady(ctx); err != nil {
		return nil, err
	}
	f.processes = append(f.processes, make([]*process, o.Mirrors)...)
	for _, step := range []func(context.Context, Options) ([]Figure, error){f.startAlone, f.startTogether, f.idleMirrors, f.mirrorLatency, f.dropMirrors} {
		figures, err := step(ctx, o)
		if err != nil {
			return nil, err
		}
		all = append(all, figures...)
	}
	return all, nil
}

// mirrorNumbers returns the numbers of the mirrors' processes.
func (f *fleet) mirrorNumbers() (numbers []int) {
	for number := nodes; number < len(f.processes); number++ {
		numbers = append(numbers, number)
	}
	return numbers
}

// startMirror starts a process, waits until its mirror has the items, and returns the time spent in Open.
func (f *fleet) startMirror(ctx context.Context, number, items int) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, 2*readyTimeout)
	defer cancel()
	if err := f.spawn(number); err != nil {
		return 0, err
	}
	var opened Opened
	if err := f.call(ctx, number, "OpenMirror", f.nodeSpec(number), &opened); err != nil {
		return 0, err
	}
	if opened.Items < items {
		return 0, fmt.Errorf("a mirror was ready with only %d of %d items", opened.Items, items)
	}
	return opened.Took, nil
}

// startAlone measures the start of a mirror while no other one runs.
func (f *fleet) startAlone(ctx context.Context, o Options) ([]Figure, error) {
	var fromStart, fromOpen []time.Duration
	for range soloStarts {
		began := time.Now()
		took, err := f.startMirror(ctx, nodes, o.Items)
		if err != nil {
			return nil, err
		}
		fromStart, fromOpen = append(fromStart, time.Since(began)), append(fromOpen, took)
		if err := f.kill(nodes); err != nil {
			return nil, err
		}
		time.Sleep(min(soloPause, o.Duration))
	}
	name := fmt.Sprintf("one mirror ready with %d items", o.Items)
	return []Figure{medianTime(name+", from process start", fromStart), medianTime(name+", from Open", fromOpen)}, nil
}

func medianTime(name string, times []time.Duration) Figure {
	return timeFigure(name, slices.Sorted(slices.Values(times))[len(times)/2])
}

func timeFigure(name string, d time.Duration) Figure {
	return Figure{Name: name, Value: float64(d.Microseconds()) / 1e3, Unit: "ms", Less: true}
}

// startTogether starts all mirrors at once, and leaves them running.
func (f *fleet) startTogether(ctx context.Context, o Options) ([]Figure, error) {
	before, err := f.usage(ctx) // also collects the garbage
	if err != nil {
		return nil, err
	}
	resident, err := f.largestMember()
	if err != nil {
		return nil, err
	}
	var starting sync.WaitGroup
	times, errs := make([]time.Duration, o.Mirrors), make([]error, o.Mirrors)
	began := time.Now()
	for i, number := range f.mirrorNumbers() {
		starting.Go(func() {
			_, errs[i] = f.startMirror(ctx, number, o.Items)
			times[i] = time.Since(began)
		})
	}
	peak, err := f.peakDuring(starting.Wait)
	if err := errors.Join(append(errs, err)...); err != nil {
		return nil, err
	}
	after, err := f.usage(ctx)
	name := fmt.Sprintf("%d mirrors started together", o.Mirrors)
	return []Figure{
		medianTime(name+", half ready", times),
		timeFigure(name+", all ready", slices.Max(times)),
		{Name: name + ", elections", Value: float64(after.Term - before.Term), Unit: "terms", Less: true},
		{Name: name + ", largest member before", Value: float64(resident) / 1e6, Unit: "MB resident", Less: true},
		{Name: name + ", largest member at its peak", Value: float64(peak) / 1e6, Unit: "MB resident", Less: true},
	}, err
}

// largestMember returns the highest resident memory of any member.
func (f *fleet) largestMember() (largest uint64, err error) {
	for _, p := range f.processes[:nodes] {
		resident, err := residentBytes(p.command.Process.Pid)
		if err != nil {
			return 0, err
		}
		largest = max(largest, resident)
	}
	return largest, nil
}

// peakDuring calls wait, and returns the highest sample of largestMember until wait has returned.
func (f *fleet) peakDuring(wait func()) (peak uint64, err error) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		wait()
	}()
	for running := true; running && err == nil; {
		select {
		case <-done:
			running = false
		case <-time.After(sampleInterval):
		}
		var resident uint64
		resident, err = f.largestMember()
		peak = max(peak, resident)
	}
	<-done
	return peak, err
}

// idleMirrors measures the mean CPU use and memory of the mirrors while nothing is written.
func (f *fleet) idleMirrors(ctx context.Context, o Options) ([]Figure, error) {
	// Usage collects the garbage of the start, which would otherwise count as idle work.
	var resident uint64
	for _, number := range f.mirrorNumbers() {
		var usage Usage
		if err := f.call(ctx, number, "Usage", struct{}{}, &usage); err != nil {
			return nil, err
		}
		resident += usage.Resident
	}
	began := time.Now()
	before, err := f.mirrorCPUTime(ctx)
	if err != nil {
		return nil, err
	}
	time.Sleep(o.Duration)
	elapsed := time.Since(began)
	after, err := f.mirrorCPUTime(ctx)
	return []Figure{
		{Name: "idle mirror", Value: 100 * (after - before).Seconds() / elapsed.Seconds() / float64(o.Mirrors), Unit: "% of a core", Less: true},
		{Name: "idle mirror's memory", Value: float64(resident) / 1e6 / float64(o.Mirrors), Unit: "MB resident", Less: true},
	}, err
}

// mirrorCPUTime returns the CPU time that all mirrors have used.
func (f *fleet) mirrorCPUTime(ctx context.Context) (total time.Duration, err error) {
	for _, number := range f.mirrorNumbers() {
		var used time.Duration
		if err := f.call(ctx, number, "CPUTime", struct{}{}, &used); err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// mirrorLatency measures the time from issuing a write on the leader until every mirror has its event.
func (f *fleet) mirrorLatency(ctx context.Context, o Options) ([]Figure, error) {
	leader, err := f.leader(ctx)
	if err != nil {
		return nil, err
	}
	pace := PacedWrites{Key: "mirrored", Count: max(int(o.Duration/mirrorWriteInterval), 1), Apart: mirrorWriteInterval, FromIssue: true}
	waits, err := f.watchLatencies(ctx, pace, leader, f.mirrorNumbers(), 1)
	if err != nil {
		return nil, err
	}
	return quantiles(fmt.Sprintf("write issued until %d mirrors have seen it", o.Mirrors), waits), nil
}

// dropMirrors kills the mirrors, and measures the memory that the members then release.
func (f *fleet) dropMirrors(ctx context.Context, o Options) ([]Figure, error) {
	connected, err := f.liveBytes(ctx)
	if err != nil {
		return nil, err
	}
	for _, number := range f.mirrorNumbers() {
		if err := f.kill(number); err != nil {
			return nil, err
		}
	}
	time.Sleep(min(time.Second, o.Duration)) // the members close their ends
	alone, err := f.liveBytes(ctx)
	return []Figure{{Name: "member's heap and stacks per mirror", Value: (connected - alone) / 1e3 / float64(o.Mirrors), Unit: "kB", Less: true}}, err
}

// liveBytes returns the heap and stacks of all members. It collects twice, which empties each sync.Pool.
func (f *fleet) liveBytes(ctx context.Context) (float64, error) {
	if _, err := f.usage(ctx); err != nil {
		return 0, err
	}
	usage, err := f.usage(ctx)
	return float64(usage.Heap + usage.Stacks), err
}
