package main

import (
	"context"
	"fmt"
	"sync"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// FleetSize is the size of the fleet experiment. App n belongs to agent n modulo Agents.
type FleetSize struct {
	Agents, AppsPerAgent int
	// Rate is the number of writes per second.
	Rate int
}

func (s FleetSize) apps() int { return s.Agents * s.AppsPerAgent }

func agentName(number int) string { return fmt.Sprint("agent-", number) }

// putApp writes a new version of an app.
func (w *Worker) putApp(ctx context.Context, size FleetSize, number int) error {
	now := time.Now().UnixMicro()
	return w.member.(system.AppStore).PutApp(ctx, system.App{
		Name: fmt.Sprint("app-", number), Agent: agentName(number % size.Agents),
		Image: fmt.Sprint("images.example.org/web:", now), Replicas: 1 + number%5, Issued: now,
	})
}

// ServeAgents opens the member's client address to the agents.
func (w *Worker) ServeAgents(spec AgentsSpec, _ *struct{}) error {
	return w.member.(system.AppStore).ServeAgents(spec.Node.Clients[spec.Node.Number], spec.Size.Agents)
}

// AppWrites selects apps by their numbers.
type AppWrites struct {
	Size    FleetSize
	Numbers []int
}

// PutApps writes the apps as fast as possible.
func (w *Worker) PutApps(writes AppWrites, _ *struct{}) error {
	return Fill{To: len(writes.Numbers), Clients: fillers}.each(func(ctx context.Context, i int) error {
		return w.putApp(ctx, writes.Size, writes.Numbers[i])
	})
}

// StartAppWrites overwrites apps in scattered order at size.Rate, until StopAppWrites. No write waits for an
// earlier one, so a slow system gets the same load.
func (w *Worker) StartAppWrites(size FleetSize, _ *struct{}) error {
	ctx, fail := context.WithCancelCause(context.Background())
	issuing, stop := context.WithCancel(ctx)
	var writes sync.WaitGroup
	writes.Go(func() {
		const prime = 1_000_003
		for n, began := 0, time.Now(); n == 0 || issuing.Err() == nil; n++ {
			time.Sleep(time.Until(began.Add(time.Duration(n) * time.Second / time.Duration(size.Rate))))
			writes.Go(func() {
				if err := w.putApp(ctx, size, n*prime%size.apps()); err != nil {
					fail(err)
				}
			})
		}
	})
	w.stopAppWrites = func() error {
		defer fail(nil)
		stop()
		writes.Wait()
		return context.Cause(ctx)
	}
	return nil
}

// StopAppWrites waits for the writes in flight. It fails if any write has failed.
func (w *Worker) StopAppWrites(struct{}, *struct{}) error { return w.stopAppWrites() }

// Apps returns all apps.
func (w *Worker) Apps(_ struct{}, apps *[]system.App) (err error) {
	*apps, err = w.member.(system.AppStore).Apps(context.Background())
	return err
}
