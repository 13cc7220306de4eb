package main

import (
	"context"
	"fmt"
	"io/fs"
	"path/filepath"
	"sync"
	"time"
)

const (
	// fillers is the number of clients that write the items.
	fillers = 256
	// idleTime is the duration of the idle experiment.
	idleTime = 10 * time.Second
	// restartTime is the duration of the load during a restart.
	restartTime = 10 * time.Second
	// restartWriters is the number of clients that write during a restart.
	restartWriters = 2048
	// highRate and commonRate are writes per second during a restart. Every system sustains commonRate, so
	// all have the same number of writes to catch up on.
	highRate, commonRate = 20_000, 4000
)

// Usage is the resource usage of a process. Processor is its CPU time.
type Usage struct {
	Resident, Heap, Stacks uint64
	Processor              time.Duration
	Goroutines             int
	// Term is the Raft term. For several nodes it is the highest.
	Term uint64
}

// idle measures the CPU use of nodes without clients.
func idle(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	before, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	time.Sleep(idleTime)
	after, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	used := (after.Processor - before.Processor) / nodes
	return []Figure{{Name: "idle node", Value: 100 * used.Seconds() / idleTime.Seconds(), Unit: "% of a core", Less: true}}, nil
}

// memory measures a node's memory per item, and how fast a killed node recovers under load.
func memory(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	before, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	if err := f.fill(ctx, o.Items); err != nil {
		return nil, err
	}
	after, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	perItem := func(after, before uint64) float64 { return (float64(after) - float64(before)) / float64(o.Items*nodes) }
	restarted, err := f.restart(ctx, o, highRate)
	return append([]Figure{
		{Name: "resident bytes an item", Value: perItem(after.Resident, before.Resident), Unit: "bytes", Less: true},
		{Name: "heap bytes an item", Value: perItem(after.Heap, before.Heap), Unit: "bytes", Less: true},
	}, restarted...), err
}

// records measures the writes, the memory of a node and a restart for items with eight fields.
func records(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	filled, err := f.fillRecords(ctx, "records", "Fill", o.Items)
	if err != nil {
		return nil, err
	}
	restarted, err := f.restart(ctx, o, commonRate)
	for i := range restarted {
		restarted[i].Name = "records, " + restarted[i].Name
	}
	return append(filled, restarted...), err
}

// nestedRecords measures the writes and the memory of a node for records that contain a struct and a slice.
func nestedRecords(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	return f.fillRecords(ctx, "nested records", "FillNested", o.Items)
}

// fillRecords writes records with a method of the leader's [Worker], and returns the rate and a node's memory.
func (f *fleet) fillRecords(ctx context.Context, name, method string, items int) ([]Figure, error) {
	leader, err := f.leader(ctx)
	if err != nil {
		return nil, err
	}
	var took time.Duration
	err = f.profiled(ctx, "fill", []int{0, 1, 2}, func() error {
		began := time.Now()
		defer func() { took = time.Since(began) }()
		return f.call(ctx, leader, method, Fill{To: items, Clients: fillers}, new(struct{}))
	})
	if err != nil {
		return nil, err
	}
	rate, resident := float64(items)/took.Seconds(), uint64(0)
	for _, p := range f.processes[:nodes] {
		bytes, err := residentBytes(p.command.Process.Pid)
		if err != nil {
			return nil, err
		}
		resident += bytes
	}
	collected, err := f.usage(ctx)
	return []Figure{
		{Name: name + " written", Value: rate, Unit: "/s"},
		{Name: name + ", resident", Value: float64(resident) / nodes / 1e6, Unit: "MB", Less: true},
		{Name: name + ", resident after a collection", Value: float64(collected.Resident) / nodes / 1e6, Unit: "MB", Less: true},
		{Name: name + ", live heap", Value: float64(collected.Heap) / nodes / 1e6, Unit: "MB", Less: true},
	}, err
}

// usage collects garbage on all nodes, and returns the sum of their usage.
func (f *fleet) usage(ctx context.Context) (all Usage, err error) {
	for number := range nodes {
		var one Usage
		if err := f.call(ctx, number, "Usage", struct{}{}, &one); err != nil {
			return Usage{}, err
		}
		all.Resident, all.Heap, all.Processor = all.Resident+one.Resident, all.Heap+one.Heap, all.Processor+one.Processor
		all.Stacks, all.Goroutines, all.Term = all.Stacks+one.Stacks, all.Goroutines+one.Goroutines, max(all.Term, one.Term)
	}
	return all, nil
}

// Fill is a range of items that a node writes. If Bytes is 0, they are records; see [system.WriteRecord].
type Fill struct{ From, To, Clients, Bytes int }

func (f *fleet) fill(ctx context.Context, items int) error {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return err
	}
	return f.call(ctx, numbers[0], "Fill", Fill{0, items, fillers, valueBytes}, new(struct{}))
}

// restart kills a follower and restarts it under rate writes per second. It measures the time until the
// follower has the first item, the last item, and a write issued after that.
func (f *fleet) restart(ctx context.Context, o Options, rate int) ([]Figure, error) {
	leader, followers, err := f.roles(ctx)
	if err != nil {
		return nil, err
	}
	number := followers[0]
	if err := f.kill(number); err != nil {
		return nil, err
	}
	var clients sync.WaitGroup
	defer clients.Wait()
	var done LoadResult
	var failed error
	load := saturatingLoad(restartTime)
	load.Clients, load.Apart = restartWriters, restartWriters*time.Second/time.Duration(rate)
	clients.Go(func() { done, failed = f.load(ctx, []int{leader}, load) })
	began := time.Now()
	if err := f.start(ctx, number); err != nil {
		return nil, fmt.Errorf("restarting: %w", err)
	}
	if err := f.call(ctx, number, "Await", keyOf(0), new(struct{})); err != nil {
		return nil, err
	}
	serves := time.Since(began)
	if err := f.call(ctx, number, "Await", keyOf(o.Items-1), new(struct{})); err != nil {
		return nil, err
	}
	complete := time.Since(began)
	const marker = "marker"
	if err := f.call(ctx, leader, "Write", PacedWrites{Key: marker, Count: 1, Apart: time.Millisecond}, new([]Timestamp)); err != nil {
		return nil, err
	}
	if err := f.call(ctx, number, "Await", marker, new(struct{})); err != nil {
		return nil, err
	}
	caughtUp := time.Since(began)
	clients.Wait()
	name := fmt.Sprintf("restart with %d items", o.Items)
	return []Figure{
		timeFigure(name+", serves", serves),
		timeFigure(name+", has them", complete),
		timeFigure(name+", caught up", caughtUp),
		{Name: "writes meanwhile", Value: float64(done.Operations) / done.Took.Seconds(), Unit: "/s"},
	}, failed
}

// usageSamples is the number of times that endurance reads the nodes' resource usage.
const usageSamples = 10

// endurance measures whether nodes grow under a sustained load: their peak usage in its second half,
// relative to the peak in its first.
func endurance(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return nil, err
	}
	before, err := f.usage(ctx)
	if err != nil {
		return nil, err
	}
	loaded := make(chan error, 1)
	go func() {
		_, _, err := f.measure(ctx, numbers, saturatingLoad(o.Duration))
		loaded <- err
	}()
	var peak [2]struct{ heap, goroutines, disk float64 }
	for sample := range usageSamples {
		time.Sleep(o.Duration / (usageSamples + 1))
		used, err := f.usage(ctx)
		if err != nil {
			return nil, err
		}
		half := &peak[sample*2/usageSamples]
		half.heap, half.goroutines = max(half.heap, float64(used.Heap)), max(half.goroutines, float64(used.Goroutines))
		half.disk = max(half.disk, float64(f.diskUsage()))
	}
	if err := <-loaded; err != nil {
		return nil, err
	}
	after, err := f.usage(ctx)
	growth := func(name string, first, second float64) Figure {
		return Figure{Name: name + " in the second half of a load", Value: 100 * second / first, Unit: "% of the first", Less: true}
	}
	return []Figure{
		growth("heap", peak[0].heap, peak[1].heap),
		growth("goroutines", peak[0].goroutines, peak[1].goroutines),
		growth("disk", peak[0].disk, peak[1].disk),
		{Name: "terms during a load", Value: float64(1 + after.Term - before.Term), Unit: "1 without elections", Less: true},
	}, err
}

// diskUsage returns the total size of the nodes' files. It skips files that are deleted meanwhile.
func (f *fleet) diskUsage() (bytes int64) {
	filepath.WalkDir(f.dir, func(_ string, entry fs.DirEntry, err error) error {
		if err != nil {
			return nil
		}
		if info, err := entry.Info(); err == nil && info.Mode().IsRegular() {
			bytes += info.Size()
		}
		return nil
	})
	return bytes
}
