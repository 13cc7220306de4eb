package main

import (
	"context"
	"errors"
	"slices"
	"sync"
	"syscall"
	"time"

	"example.com/gstate/cluster/bench/system"
)

const (
	// failoverWriters write for failoverTime, and the leader stops after failoverAfter.
	failoverWriters = 64
	failoverAfter   = 3 * time.Second
	failoverTime    = 12 * time.Second
)

// failover kills the leader, and measures the longest time without an acknowledged write on the other
// nodes.
func failover(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	return f.gap(ctx, "gap when the leader is killed", f.kill)
}

// vanish is like failover, but suspends the leader's process. As when a machine vanishes, the other nodes
// get no response, no reset and no refusal. Closing the fleet kills the process.
func vanish(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	return f.gap(ctx, "gap when the leader vanishes", func(leader int) error {
		return f.processes[leader].command.Process.Signal(syscall.SIGSTOP)
	})
}

// closing is like failover, but shuts the leader down gracefully.
func closing(ctx context.Context, f *fleet, _ Options) ([]Figure, error) {
	return f.gap(ctx, "gap when the leader is closed", func(leader int) error {
		return f.call(ctx, leader, "Close", struct{}{}, new(struct{}))
	})
}

// gap measures the longest time without an acknowledged write while end stops the leader.
func (f *fleet) gap(ctx context.Context, name string, end func(leader int) error) ([]Figure, error) {
	if !system.Forwards(f.system) {
		return nil, nil // its clients would have to look for the leader
	}
	leader, followers, err := f.roles(ctx)
	if err != nil {
		return nil, err
	}
	var clients sync.WaitGroup
	gaps, errs := make([]time.Duration, len(followers)), make([]error, len(followers))
	for i, number := range followers {
		load := Load{Kind: Writes, Clients: failoverWriters / len(followers), Lasts: failoverTime, Keys: keys, Bytes: valueBytes}
		clients.Go(func() { errs[i] = f.call(ctx, number, "Gap", load, &gaps[i]) })
	}
	time.Sleep(failoverAfter)
	ended := end(leader)
	clients.Wait()
	if err := errors.Join(append(errs, ended)...); err != nil {
		return nil, err
	}
	return []Figure{timeFigure(name, slices.Max(gaps))}, nil
}
