package main

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"example.com/gstate/cluster/bench/system"
)

// workloadClients is the number of clients of a workload, over all nodes.
const workloadClients = 64

// workload is a load on keys of its own.
type workload struct {
	name string
	kind Kind
	// creates makes every operation use a new key. Otherwise all keys exist before the load.
	creates bool
	// alone gives the load one client instead of workloadClients.
	alone bool
}

// overwrites measures writes that change every field of an existing record, beside those of a leaf.
func overwrites(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	return f.measureWorkloads(ctx, o, []workload{
		{name: "overwrite a leaf", kind: Writes},
		{name: "overwrite a flat record", kind: FlatRecords},
		{name: "overwrite a nested record", kind: NestedRecords},
	})
}

// ttlWrites measures writes with and without a TTL. New items come last, because they grow the state.
func ttlWrites(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	return f.measureWorkloads(ctx, o, []workload{
		{name: "overwrite without a TTL", kind: Writes},
		{name: "overwrite with a cheap TTL", kind: CheapTTLs},
		{name: "overwrite with an exact TTL", kind: ExactTTLs},
		{name: "create without a TTL", kind: Writes, creates: true},
		{name: "create with a cheap TTL", kind: CheapTTLs, creates: true},
		{name: "create with an exact TTL", kind: ExactTTLs, creates: true},
	})
}

// networkAPI measures each system's own client. The single caller comes first, so that its figures do not
// depend on how much the other loads have written.
func networkAPI(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	return f.measureWorkloads(ctx, o, []workload{
		{name: "API writes of one caller", kind: APIWrites, alone: true},
		{name: "API linearizable reads of one caller", kind: APIReads, alone: true},
		{name: "API writes", kind: APIWrites},
		{name: "API linearizable reads", kind: APIReads},
	})
}

// measureWorkloads prepares all workloads before it measures the first. The cost of garbage collection and
// of snapshots depends on the size of the state, which must not differ between them.
func (f *fleet) measureWorkloads(ctx context.Context, o Options, workloads []workload) (all []Figure, err error) {
	if !system.Coordinates(f.system) {
		return nil, nil
	}
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return nil, err
	}
	for i, w := range workloads {
		var preparing sync.WaitGroup
		var errs [nodes]error
		for _, number := range numbers {
			spec := WorkloadSpec{Name: w.name, Kind: w.kind, Suffix: fmt.Sprintf("-%d%d", i, number)}
			if !w.creates {
				spec.Keys = max(min(keys, o.Items)/nodes, 1)
			}
			preparing.Go(func() { errs[number] = f.call(ctx, number, "Prepare", spec, new(struct{})) })
		}
		preparing.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
	}
	for _, w := range workloads {
		at, load := numbers, Load{Workload: w.name, Kind: w.kind, Clients: workloadClients, Lasts: o.Duration, Keys: 1}
		if w.alone {
			leader, _, err := f.roles(ctx)
			if err != nil {
				return nil, err
			}
			at, load.Clients = []int{leader}, 1
		}
		done, cpu, err := f.measure(ctx, at, load)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", w.name, err)
		}
		all = append(all, done.figuresWithCPU(w.name, cpu, "µs per operation")...)
	}
	return all, nil
}
