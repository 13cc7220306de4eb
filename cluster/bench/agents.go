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
	// agentsProcess is the number of the process that runs all agents.
	agentsProcess = nodes
	// unrelatedInterval separates two unrelated requests to one member.
	unrelatedInterval = 10 * time.Millisecond
)

// agentRun is one run of the experiment "fleet", in which many agents each watch their own records.
type agentRun struct {
	*fleet
	size     FleetSize
	duration time.Duration
	// writer is the member that issues all writes.
	writer int
	// term is the Raft term when all agents had started.
	term uint64
}

func agentFleet(ctx context.Context, f *fleet, o Options) (all []Figure, err error) {
	if system.Dialer(f.system) == nil {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, 10*readyTimeout+2*o.Duration)
	defer cancel()
	r := &agentRun{fleet: f, size: o.Fleet, duration: o.Duration}
	if err := r.prepare(ctx); err != nil {
		return nil, err
	}
	for _, step := range []func(context.Context) ([]Figure, error){r.startAgents, r.deliver, r.loseMember, r.countElections} {
		figures, err := step(ctx)
		if err != nil {
			return nil, err
		}
		for _, figure := range figures {
			figure.Name = fmt.Sprintf("%d agents: %s", r.size.Agents, figure.Name)
			all = append(all, figure)
		}
	}
	return all, r.checkCopies(ctx)
}

// prepare stores the apps, and starts the agents' process.
func (r *agentRun) prepare(ctx context.Context) (err error) {
	for number := range nodes {
		if err := r.call(ctx, number, "ServeAgents", AgentsSpec{r.nodeSpec(number), r.size}, new(struct{})); err != nil {
			return err
		}
	}
	r.processes = append(r.processes, nil)
	if err := r.spawn(agentsProcess); err != nil {
		return err
	}
	if r.writer, err = r.leader(ctx); err != nil {
		return err
	}
	numbers := make([]int, r.size.apps())
	for i := range numbers {
		numbers[i] = i
	}
	if err := r.call(ctx, r.writer, "PutApps", AppWrites{r.size, numbers}, new(struct{})); err != nil {
		return err
	}
	return r.awaitReady(ctx)
}

// startAgents measures the time and the memory that the watches take.
func (r *agentRun) startAgents(ctx context.Context) ([]Figure, error) {
	before, err := r.liveBytes(ctx)
	if err != nil {
		return nil, err
	}
	took, cpu, err := r.phase(ctx, "start", func() error {
		return r.call(ctx, agentsProcess, "StartAgents", AgentsSpec{r.nodeSpec(agentsProcess), r.size}, new(struct{}))
	})
	if err != nil {
		return nil, err
	}
	if r.term, err = r.highestTerm(ctx); err != nil {
		return nil, err
	}
	after, err := r.liveBytes(ctx)
	return []Figure{
		timeFigure("all have their first result", took),
		timeFigure("members' CPU time for the start", cpu),
		{Name: "member's heap and stacks per agent", Value: (after - before) / 1e3 / float64(r.size.Agents), Unit: "kB", Less: true},
	}, err
}

// deliver measures the delay from a write to its agent.
func (r *agentRun) deliver(ctx context.Context) ([]Figure, error) {
	took, cpu, err := r.phase(ctx, "writes", func() error {
		return r.whileWriting(ctx, func() error {
			time.Sleep(r.duration)
			return nil
		})
	})
	if err != nil {
		return nil, err
	}
	time.Sleep(min(r.duration, time.Second))   // listing all apps would delay the last events
	if err := r.checkCopies(ctx); err != nil { // waits for the slowest writes
		return nil, err
	}
	var delays []time.Duration
	err = r.call(ctx, agentsProcess, "AgentDelays", struct{}{}, &delays)
	name := fmt.Sprintf("%d writes/s", r.size.Rate)
	return append(quantiles(name+", write issued until its agent has it", delays),
		Figure{Name: name + ", members' CPU", Value: 100 * cpu.Seconds() / took.Seconds(), Unit: "% of a core", Less: true}), err
}

// loseMember kills a follower under load, and measures how its agents move to the other members.
func (r *agentRun) loseMember(ctx context.Context) ([]Figure, error) {
	leader, followers, err := r.roles(ctx)
	if err != nil {
		return nil, err
	}
	r.writer = leader
	victim, survivors := followers[0], []int{leader, followers[1]}
	var orphans []int
	if err := r.call(ctx, agentsProcess, "AgentsAt", r.clients[victim], &orphans); err != nil {
		return nil, err
	}
	if len(orphans) == 0 {
		return nil, errors.New("no agent watches at the member that is to be killed")
	}
	var killed, resumed time.Time
	outage := func() error {
		killed = time.Now()
		if err := r.kill(victim); err != nil {
			return err
		}
		lost := Outage{orphans, time.Now()}
		// An open stream does not show that a watch has caught up, but a new write does. App n belongs to agent n.
		if err := r.call(ctx, r.writer, "PutApps", AppWrites{r.size, orphans}, new(struct{})); err != nil {
			return err
		}
		return r.call(ctx, agentsProcess, "AwaitResumed", lost, &resumed)
	}
	var slowest time.Duration
	err = r.profiled(ctx, "kill", append([]int{agentsProcess}, survivors...), func() error {
		return r.whileWriting(ctx, func() (err error) {
			time.Sleep(r.duration / 2)
			slowest, err = r.slowestRead(ctx, survivors, outage)
			return err
		})
	})
	return []Figure{
		timeFigure("member killed, all its agents have resumed", resumed.Sub(killed)),
		timeFigure("member killed, slowest unrelated request", slowest),
	}, err
}

// countElections measures the rise of the Raft term since the agents started.
func (r *agentRun) countElections(ctx context.Context) ([]Figure, error) {
	term, err := r.highestTerm(ctx)
	return []Figure{{Name: "elections after the start", Value: float64(term - r.term), Unit: "terms", Less: true}}, err
}

// highestTerm returns the Raft term of the living members. It collects their garbage, so no measured phase calls it.
func (r *agentRun) highestTerm(ctx context.Context) (term uint64, _ error) {
	for number, p := range r.processes[:nodes] {
		if p == nil {
			continue
		}
		var usage Usage
		if err := r.call(ctx, number, "Usage", struct{}{}, &usage); err != nil {
			return 0, err
		}
		term = max(term, usage.Term)
	}
	return term, nil
}

// phase calls work, and returns its duration and the CPU time that the members have used meanwhile.
func (r *agentRun) phase(ctx context.Context, name string, work func() error) (took, cpu time.Duration, err error) {
	err = r.profiled(ctx, name, []int{0, 1, 2, agentsProcess}, func() error {
		before, errBefore := r.cpuTime()
		began := time.Now()
		err := work()
		after, errAfter := r.cpuTime()
		took, cpu = time.Since(began), after-before
		return errors.Join(err, errBefore, errAfter)
	})
	return took, cpu, err
}

// whileWriting calls work while apps are written at the run's rate.
func (r *agentRun) whileWriting(ctx context.Context, work func() error) error {
	if err := r.call(ctx, r.writer, "StartAppWrites", r.size, new(struct{})); err != nil {
		return err
	}
	return errors.Join(work(), r.call(ctx, r.writer, "StopAppWrites", struct{}{}, new(struct{})))
}

// slowestRead calls work, and returns the longest time that one of the members has taken meanwhile for a
// linearizable read of a key that no agent watches.
func (r *agentRun) slowestRead(ctx context.Context, members []int, work func() error) (time.Duration, error) {
	working, stop := context.WithCancel(ctx)
	defer stop()
	var readers sync.WaitGroup
	slowest, errs := make([]time.Duration, len(members)), make([]error, len(members))
	for i, number := range members {
		readers.Go(func() {
			var remote system.Remote
			if remote, errs[i] = system.Dialer(r.system)(r.clients[number : number+1]); errs[i] != nil {
				return
			}
			defer remote.Close()
			for more := true; more; more = errs[i] == nil && working.Err() == nil {
				began := time.Now()
				_, errs[i] = remote.Read(ctx, settledKey)
				slowest[i] = max(slowest[i], time.Since(began))
				time.Sleep(unrelatedInterval)
			}
		})
	}
	err := work()
	stop()
	readers.Wait()
	return slices.Max(slowest), errors.Join(append(errs, err)...)
}

// checkCopies fails unless the copy of every agent becomes equal to its part of the cluster's state.
func (r *agentRun) checkCopies(ctx context.Context) error {
	var apps []system.App
	if err := r.call(ctx, r.writer, "Apps", struct{}{}, &apps); err != nil {
		return err
	}
	if len(apps) != r.size.apps() {
		return fmt.Errorf("the cluster has %d apps, want %d", len(apps), r.size.apps())
	}
	return r.call(ctx, agentsProcess, "CheckCopies", apps, new(struct{}))
}
