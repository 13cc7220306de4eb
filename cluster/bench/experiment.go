package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"example.com/gstate/cluster/bench/system"
)

// Options are the parameters of the experiments.
type Options struct {
	// Duration is the length of each load, Writers the numbers of concurrent writers, and Items the size
	// of the state in the memory and mirrors experiments.
	Duration time.Duration
	Writers  []int
	Items    int
	// Arrivals are the writes per second in the experiment of that name.
	Arrivals []int
	// Mirrors is the number of mirrors in the experiment of that name.
	Mirrors int
	// Fleet is the size of the experiment of that name.
	Fleet FleetSize
	// Places are the entries of placeNames at which writers run.
	Places []string
	// RoundTrip is the round-trip time between nodes in a delayed experiment.
	RoundTrip time.Duration
}

// Figure is one result of an experiment.
type Figure struct {
	Name  string
	Value float64
	Unit  string
	// Less is true if a lower value is better.
	Less bool
}

// measurement measures a running fleet and returns its figures.
type measurement func(context.Context, *fleet, Options) ([]Figure, error)

// experiment is a measurement that -experiments can select.
type experiment struct {
	name string
	run  measurement
	// delayed connects the nodes through proxies that add Options.RoundTrip.
	delayed bool
}

// experiments returns all experiments, in the order in which they run.
func experiments() []experiment {
	return append([]experiment{
		{name: "writes", run: writes},
		{name: "arrivals", run: arrivals},
		{name: "delay", run: delayedWrites, delayed: true},
		{name: "reads", run: reads},
		{name: "overwrites", run: overwrites},
		{name: "ttl", run: ttlWrites},
		{name: "api", run: networkAPI},
		{name: "locks", run: locks},
		{name: "hot key", run: hotKey},
		{name: "delayed locks", run: namedByDelay(locks), delayed: true},
		{name: "delayed hot key", run: namedByDelay(hotKey), delayed: true},
		{name: "watch", run: watchLatency},
		{name: "fan-out", run: fanOut},
		{name: "idle watches", run: idleWatches},
		{name: "failover", run: failover},
		{name: "vanish", run: vanish},
		{name: "closing", run: closing},
		{name: "clean restart", run: cleanRestart},
		{name: "catch-up 40ms", run: catchUp(missedWrites, 40*time.Millisecond), delayed: true},
		{name: "catch-up 150ms", run: catchUp(missedWrites, 150*time.Millisecond), delayed: true},
		{name: "idle", run: idle},
		{name: "memory", run: memory},
		{name: "records", run: records},
		{name: "nested records", run: nestedRecords},
		{name: "mirrors", run: mirrors},
		{name: "fleet", run: agentFleet},
		{name: "endurance", run: endurance},
	}, wideExperiments()...)
}

// Every system gets the same workload: values of 128 bytes over 10,000 keys.
const (
	keys       = 10_000
	valueBytes = 128
)

// maxFailedShare is the share of a load's operations that may fail.
const maxFailedShare = 0.01

// clientNodes returns the nodes that accept clients: all of them, or the leader if the system does not
// forward. The leader is first, so that the rate of a single client does not depend on who won the election.
func (f *fleet) clientNodes(ctx context.Context) ([]int, error) {
	leader, followers, err := f.roles(ctx)
	if !system.Forwards(f.system) {
		return []int{leader}, err
	}
	return append([]int{leader}, followers...), err
}

// roles returns the leader and the followers.
func (f *fleet) roles(ctx context.Context) (leader int, followers []int, err error) {
	leader, err = f.leader(ctx)
	for number := range nodes {
		if number != leader {
			followers = append(followers, number)
		}
	}
	return leader, followers, err
}

// load spreads the clients of a load evenly over the given nodes, and returns their combined result.
func (f *fleet) load(ctx context.Context, numbers []int, load Load) (LoadResult, error) {
	method := "Run"
	switch load.Kind {
	case Locks, Increments, Updates:
		method = "Contend"
	case Arrivals:
		method = "Arrive"
	}
	var all sync.WaitGroup
	parts, errs := make([]LoadResult, len(numbers)), make([]error, len(numbers))
	for i, number := range numbers {
		part := load
		part.Clients = load.Clients / len(numbers)
		if i < load.Clients%len(numbers) {
			part.Clients++
		}
		all.Go(func() { errs[i] = f.call(ctx, number, method, part, &parts[i]) })
	}
	all.Wait()
	return sum(parts, errs)
}

// sum combines the results of several nodes. It returns an error if too many operations failed.
func sum(parts []LoadResult, errs []error) (LoadResult, error) {
	if err := errors.Join(errs...); err != nil {
		return LoadResult{}, err
	}
	total, latencies := LoadResult{}, newHistogram()
	for _, part := range parts {
		total.Operations += part.Operations
		total.Acquisitions = append(total.Acquisitions, part.Acquisitions...)
		total.byNode = append(total.byNode, part.Operations)
		total.Failed += part.Failed
		total.Took = max(total.Took, part.Took)
		if part.Error != "" {
			total.Error = part.Error
		}
		latencies.Merge(hdrhistogram.Import(part.Latencies))
	}
	total.Latencies = latencies.Export()
	if total.Operations == 0 || float64(total.Failed) > maxFailedShare*float64(total.Operations) {
		return total, fmt.Errorf("%d operations failed and %d succeeded; one error was %q", total.Failed, total.Operations, total.Error)
	}
	return total, nil
}

// figures returns the rate and the latencies of a load.
func (d LoadResult) figures(name string) []Figure {
	latencies := hdrhistogram.Import(d.Latencies)
	at := func(quantile float64) float64 { return float64(latencies.ValueAtQuantile(quantile)) / 1e6 }
	return []Figure{
		{Name: name, Value: float64(d.Operations) / d.Took.Seconds(), Unit: "/s"},
		{Name: name + " p50", Value: at(50), Unit: "ms", Less: true},
		{Name: name + " p99", Value: at(99), Unit: "ms", Less: true},
	}
}

// figuresWithCPU is like figures, and adds the CPU time per operation in µs unless cpu is 0.
func (d LoadResult) figuresWithCPU(name string, cpu time.Duration, unit string) []Figure {
	all := d.figures(name)
	if cpu > 0 {
		all = append(all, Figure{Name: name + " CPU", Value: 1e6 * cpu.Seconds() / float64(d.Operations), Unit: unit, Less: true})
	}
	return all
}

// measure runs a load like [fleet.load], and profiles the nodes if that was requested. It also returns
// the CPU time of all nodes during the load, or 0 if the platform cannot report it.
func (f *fleet) measure(ctx context.Context, numbers []int, load Load) (LoadResult, time.Duration, error) {
	stopProfiles, err := f.startProfiles(ctx, numbers, load)
	if err != nil {
		return LoadResult{}, 0, err
	}
	before, errBefore := f.cpuTime()
	done, err := f.load(ctx, numbers, load)
	after, errAfter := f.cpuTime()
	return done, after - before, errors.Join(err, errBefore, errAfter, stopProfiles())
}

// cpuTime returns the CPU time that all nodes have used. It asks the kernel, so it works for every build.
func (f *fleet) cpuTime() (total time.Duration, err error) {
	for _, p := range f.processes[:nodes] {
		used, err := processCPUTime(p.command.Process.Pid)
		if err != nil {
			return 0, err
		}
		total += used
	}
	return total, nil
}

// placeNames are the values of -places.
var placeNames = []string{"all", "follower", "leader"}

// placement is a set of nodes that run clients.
type placement struct {
	// suffix ends the names of the figures.
	suffix  string
	numbers []int
}

// placements returns the selected places. A system that does not forward writes has only one, the leader.
func (f *fleet) placements(ctx context.Context, selected []string) (chosen []placement, err error) {
	all, err := f.clientNodes(ctx)
	if err != nil || !system.Forwards(f.system) {
		return []placement{{"", all}}, err
	}
	for i, at := range []placement{{"", all}, {" on a follower", all[1:2]}, {" on the leader", all[:1]}} {
		if slices.Contains(selected, placeNames[i]) {
			chosen = append(chosen, at)
		}
	}
	return chosen, nil
}

// writes measures write throughput, latency and CPU time for each number and placement of writers.
func writes(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	placements, err := f.placements(ctx, o.Places)
	if err != nil {
		return nil, err
	}
	load := Load{Kind: Writes, Lasts: o.Duration, Keys: keys, Bytes: valueBytes}
	for _, load.Clients = range o.Writers {
		for _, at := range placements {
			done, cpu, err := f.measure(ctx, at.numbers, load)
			if err != nil {
				return nil, err
			}
			name := fmt.Sprintf("writes, %d writers%s", load.Clients, at.suffix)
			all = append(all, done.figuresWithCPU(name, cpu, "µs per write")...)
		}
	}
	return all, nil
}

// saturatingLoad returns a write load that uses all CPUs of a small machine.
func saturatingLoad(duration time.Duration) Load {
	return Load{Kind: Writes, Clients: 256, Lasts: duration, Keys: keys, Bytes: valueBytes}
}

// readers is large enough that each confirmation of leadership serves many reads.
const readers = 256

// readKeys is small enough that every system writes them all before the reads. Reading a missing key
// is cheaper, which would favor the system that writes more slowly.
const readKeys = 1000

// reads measures linearizable and local reads.
func reads(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return nil, err
	}
	load := Load{Kind: Writes, Clients: 64, Lasts: time.Second, Keys: readKeys, Bytes: valueBytes}
	if _, err := f.load(ctx, numbers, load); err != nil {
		return nil, err
	}
	load.Kind, load.Clients, load.Lasts = Reads, readers, o.Duration
	linearizable, _, err := f.measure(ctx, numbers, load)
	if err != nil {
		return nil, err
	}
	load.Kind, load.Clients = Locals, 1
	local, _, err := f.measure(ctx, numbers[:1], load)
	return append(linearizable.figures("linearizable reads, 256 readers"), local.figures("local reads, 1 reader")...), err
}
