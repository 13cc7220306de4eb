package main

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"example.com/gstate/cluster/bench/system"
)

// openingAgents is how many agents start at a time. It keeps the CPUs busy without overflowing a listener's queue.
const openingAgents = 128

// agent keeps a copy of its apps. It implements system.Agent.
type agent struct {
	// started is closed at the first result, or if the watch ends before it.
	started chan struct{}
	start   sync.Once

	mu       sync.Mutex
	address  string
	apps     map[string]system.App
	arrivals []arrival
	// err is why the watch has ended.
	err error
}

// arrival has the times of one write, in Unix microseconds.
type arrival struct{ issued, seen int64 }

func newAgent() *agent { return &agent{started: make(chan struct{})} }

func (a *agent) Connected(address string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.address = address
}

func (a *agent) Receive(apps []system.App, whole bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	before := a.apps
	if whole {
		a.apps = make(map[string]system.App)
	}
	for _, app := range apps {
		if before != nil && before[app.Name] != app {
			a.arrivals = append(a.arrivals, arrival{app.Issued, time.Now().UnixMicro()})
		}
		a.apps[app.Name] = app
	}
	a.start.Do(func() { close(a.started) })
}

func (a *agent) end(err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.err = err
	a.start.Do(func() { close(a.started) })
}

// await calls check with a.mu held, until it succeeds, the watch ends or the deadline passes.
func (a *agent) await(deadline time.Time, check func() error) error {
	for ; ; time.Sleep(readyPollInterval) {
		a.mu.Lock()
		ended, err := a.err, check()
		a.mu.Unlock()
		if ended != nil || err == nil || time.Now().After(deadline) {
			return errors.Join(ended, err)
		}
	}
}

// AgentsSpec describes the agents of a cluster.
type AgentsSpec struct {
	Node NodeSpec
	Size FleetSize
}

// StartAgents blocks until all agents have their first result. They run until the process exits.
func (w *Worker) StartAgents(spec AgentsSpec, _ *struct{}) error {
	w.agents = make([]*agent, spec.Size.Agents)
	return Fill{To: len(w.agents), Clients: openingAgents}.each(func(_ context.Context, number int) error {
		// The agents use all orders of the addresses equally, so those of a lost member spread over the others.
		addresses := slices.Concat(spec.Node.Clients[number%nodes:], spec.Node.Clients[:number%nodes])
		if number%2 == 1 {
			slices.Reverse(addresses[1:])
		}
		remote, err := system.Dialer(spec.Node.System)(addresses)
		if err != nil {
			return err
		}
		a := newAgent()
		w.agents[number] = a
		go func() { a.end(errors.Join(remote.Follow(context.Background(), agentName(number), a), remote.Close())) }()
		<-a.started
		return a.await(time.Time{}, func() error {
			if len(a.apps) != spec.Size.AppsPerAgent {
				return fmt.Errorf("agent %d has started with %d apps, want %d", number, len(a.apps), spec.Size.AppsPerAgent)
			}
			return nil
		})
	})
}

// AgentsAt returns the numbers of the agents that watch at an address.
func (w *Worker) AgentsAt(address string, numbers *[]int) error {
	for number, a := range w.agents {
		a.mu.Lock()
		if a.address == address {
			*numbers = append(*numbers, number)
		}
		a.mu.Unlock()
	}
	return nil
}

// AgentDelays returns the time that each write has taken to reach its agent.
func (w *Worker) AgentDelays(_ struct{}, delays *[]time.Duration) error {
	for _, a := range w.agents {
		a.mu.Lock()
		for _, write := range a.arrivals {
			*delays = append(*delays, time.Duration(write.seen-write.issued)*time.Microsecond)
		}
		a.mu.Unlock()
	}
	return nil
}

// Outage lists the agents whose member was dead at a time.
type Outage struct {
	Agents []int
	At     time.Time
}

// AwaitResumed blocks until each of the agents has seen a write that was issued after the outage began. It
// returns when that happened for the last one.
func (w *Worker) AwaitResumed(outage Outage, last *time.Time) error {
	deadline, latest := time.Now().Add(readyTimeout), int64(0)
	for _, number := range outage.Agents {
		a := w.agents[number]
		if err := a.await(deadline, func() error {
			at := slices.IndexFunc(a.arrivals, func(write arrival) bool { return write.issued >= outage.At.UnixMicro() })
			if at < 0 {
				return fmt.Errorf("agent %d has not resumed", number)
			}
			latest = max(latest, a.arrivals[at].seen)
			return nil
		}); err != nil {
			return err
		}
	}
	*last = time.UnixMicro(latest)
	return nil
}

// CheckCopies blocks until the copy of each agent has exactly its part of all apps.
func (w *Worker) CheckCopies(all []system.App, _ *struct{}) error {
	byAgent := make(map[string]map[string]system.App)
	for _, app := range all {
		if byAgent[app.Agent] == nil {
			byAgent[app.Agent] = make(map[string]system.App)
		}
		byAgent[app.Agent][app.Name] = app
	}
	deadline := time.Now().Add(readyTimeout)
	for number, a := range w.agents {
		if err := a.await(deadline, func() error {
			if want := byAgent[agentName(number)]; !maps.Equal(a.apps, want) {
				return fmt.Errorf("agent %d has %v, want %v", number, a.apps, want)
			}
			return nil
		}); err != nil {
			return err
		}
	}
	return nil
}
