package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"example.com/gstate/cluster/bench/system"
)

const (
	// contenders is the number of clients that compete for one lock or key.
	contenders = 16
	// contendedKey names that lock or key.
	contendedKey = "contended"
)

// locks measures how often one lock changes hands. A holder unlocks immediately, and the queues of both
// systems are FIFO, so every acquisition is a handover.
func locks(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	if !system.Coordinates(f.system) {
		return nil, nil
	}
	done, err := f.contend(ctx, Locks, o)
	if err != nil {
		return nil, err
	}
	if len(done.Acquisitions) != done.Operations {
		return nil, fmt.Errorf("%d acquisitions were recorded for %d operations", len(done.Acquisitions), done.Operations)
	}
	return done.figuresWithShare(fmt.Sprintf("lock handovers, %d contenders", contenders)), checkTokens(done.Acquisitions)
}

// hotKey measures successful read-modify-write calls on one key: first transactions, then single-key updates.
func hotKey(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
	if !system.Coordinates(f.system) {
		return nil, nil
	}
	done, err := f.contend(ctx, Increments, o)
	if err != nil {
		return nil, err
	}
	updated, err := f.contend(ctx, Updates, o)
	if err != nil {
		return nil, err
	}
	var counter string
	if err := f.call(ctx, 0, "Read", contendedKey, &counter); err != nil {
		return nil, err
	}
	return slices.Concat(
		done.figuresWithShare(fmt.Sprintf("increments of one key, %d clients", contenders)),
		updated.figuresWithShare(fmt.Sprintf("updates of one key, %d clients", contenders)),
	), checkCounter(counter, done.Operations+updated.Operations)
}

// figuresWithShare is like figures, and adds the share of the node that completed the fewest operations.
// A total hides that one node wins every race.
func (d LoadResult) figuresWithShare(name string) []Figure {
	share := 100 * float64(slices.Min(d.byNode)) / float64(d.Operations)
	return append(d.figures(name), Figure{Name: name + " share of the slowest node", Value: share, Unit: "%"})
}

// namedByDelay adds the round-trip time to the names of an experiment's figures.
func namedByDelay(run measurement) measurement {
	return func(ctx context.Context, f *fleet, o Options) ([]Figure, error) {
		figures, err := run(ctx, f, o)
		for i := range figures {
			figures[i].Name = fmt.Sprintf("at %v RTT, %s", o.RoundTrip, figures[i].Name)
		}
		return figures, err
	}
}

// contend runs the contenders on all nodes. It tolerates no failed operation, whose unknown outcome
// would weaken the checks.
func (f *fleet) contend(ctx context.Context, kind Kind, o Options) (LoadResult, error) {
	numbers, err := f.clientNodes(ctx)
	if err != nil {
		return LoadResult{}, err
	}
	done, _, err := f.measure(ctx, numbers, Load{Kind: kind, Clients: contenders, Lasts: o.Duration, Keys: 1})
	if err == nil && done.Failed > 0 {
		err = fmt.Errorf("%d operations failed, one with %q", done.Failed, done.Error)
	}
	return done, err
}

// Acquisition records that a client held the lock.
type Acquisition struct {
	Token uint64
	// At is a time between Lock and Unlock, in Unix nanoseconds. All nodes share the machine's clock.
	At int64
}

// checkTokens returns an error unless the fencing tokens rise strictly with time. Clients that held
// the lock at the same time would record their tokens in an arbitrary order.
func checkTokens(acquisitions []Acquisition) error {
	sorted := slices.SortedFunc(slices.Values(acquisitions), func(a, b Acquisition) int { return cmp.Compare(a.At, b.At) })
	for i := 1; i < len(sorted); i++ {
		if previous, next := sorted[i-1].Token, sorted[i].Token; next <= previous {
			return fmt.Errorf("fencing token %d followed %d", next, previous)
		}
	}
	return nil
}

// checkCounter returns an error if an increment was lost or applied twice.
func checkCounter(counter string, increments int) error {
	if counter != strconv.Itoa(increments) {
		return fmt.Errorf("the counter is %q after %d successful increments", counter, increments)
	}
	return nil
}

// Contend is Run for Locks, Increments and Updates. A build without these kinds would mistake them for Locals in Run.
func (w *Worker) Contend(load Load, done *LoadResult) (err error) {
	coordinator, ok := w.member.(system.Coordinator)
	if !ok {
		return errors.New("the system has no locks or transactions")
	}
	if load.Kind != Locks {
		increment := coordinator.Increment
		if load.Kind == Updates {
			increment = coordinator.Update
		}
		*done = runClients(load, func(ctx context.Context, _ int, _ string) error { return increment(ctx, contendedKey) })
		return nil
	}
	ctx, cancel := context.WithTimeout(context.Background(), load.Lasts+readyTimeout)
	defer cancel()
	clients, acquired := make([]system.Lock, load.Clients), make([][]Acquisition, load.Clients)
	for i := range clients {
		if clients[i], err = coordinator.NewLock(ctx, contendedKey); err != nil {
			return err
		}
		defer func() { err = errors.Join(err, clients[i].Close()) }()
	}
	*done = runClients(load, func(ctx context.Context, client int, _ string) error {
		token, err := clients[client].Lock(ctx)
		if err != nil {
			return err
		}
		acquired[client] = append(acquired[client], Acquisition{Token: token, At: time.Now().UnixNano()})
		return clients[client].Unlock(ctx)
	})
	done.Acquisitions = slices.Concat(acquired...)
	return nil
}

// Read returns the value of a key, linearizably.
func (w *Worker) Read(key string, value *string) (err error) {
	ctx, cancel := context.WithTimeout(context.Background(), readyTimeout)
	defer cancel()
	*value, err = w.member.Read(ctx, key)
	return err
}
