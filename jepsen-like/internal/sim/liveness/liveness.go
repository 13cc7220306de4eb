package liveness

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/faults/nemesis"
	"example.com/gstate/jepsen-like/internal/sim/counter"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/internal/sim/world"
)

// Kind is the kind of run whose faults are not healed before progress is required.
const Kind = "liveness"

// longestLiveness limits a liveness run. Nothing new happens once the disk timeout of 20 s has
// stopped a node and the others have recovered.
const longestLiveness = 40 * time.Second

// AddTo adds the kind and its faults to the menu.
func AddTo(m *swarm.Menu) {
	m.Kinds = append(m.Kinds, Kind)
	m.Faults[Kind], m.Longest[Kind] = livenessFaults(), longestLiveness
}

// Scenario is a run in which one quorum, the core, stays healthy and connected. All faults
// outside the core last until the end, while a probe on each node checks its progress.
type Scenario struct {
	*world.Fleet
	links *lastingLinks
	// counter has the probes' writes, and acks the totals that they returned.
	counter counter.Workload
	acks    acks
	// injected describes the faults so far.
	injected []string
	// Required reports whether a node must serve now.
	Required func(id string) bool
	// Slowdown multiplies the probes' pauses.
	Slowdown int
	// predecessor is nil unless the run has the fault OldDisksName.
	predecessor *predecessor
	// neighbor is nil until the fault NeighborName has started it.
	neighbor  *world.World
	addresses addressTable

	mu struct {
		sync.Mutex
		// exempt holds the nodes that need not serve: they have the state of an earlier cluster.
		exempt map[string]bool
	}
}

// Play performs a run of Kind.
func Play(t *testing.T, s *world.Simulation) {
	l := &Scenario{Slowdown: 1}
	l.Required = l.reachesCore
	l.PlayProbed(t, s, s.Run, nil, l.play)
}

// PlayProbed gives l the nodes of run, calls play, and checks the probes' writes.
func (l *Scenario) PlayProbed(t *testing.T, s *world.Simulation, run swarm.Run, tune func(*cluster.Config), play func(context.Context) error) {
	var err error
	s.InBubble(t, func(t *testing.T) {
		l.Fleet = world.NewFleet(s.NewWorld(t, run, s.Bug, tune))
		ctx, stop := context.WithCancel(t.Context())
		err = play(ctx)
		stop()
		err = errors.Join(err, l.Close())
		s.AddRaftViolations(l.World)
	})
	checked, done := l.counter.Check()
	findings := world.DistinctFirst(append(l.Findings(), checked...))
	fmt.Fprintln(s.Trace, l.injected, findings, done)
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(findings, "\n"))
	}
	if len(findings) > 0 {
		s.Add(run.Kind, append(findings, "the faults were: "+strings.Join(l.injected, "; "))...)
	}
	if enough := int(s.Run.Virtual / time.Second); done < enough {
		s.Void(fmt.Sprintf("only %d writes were acknowledged, want at least %d", done, enough))
	}
}

// play starts the nodes, injects the faults, probes for the run's time, and then heals everything
// to compare the nodes' states.
func (l *Scenario) play(ctx context.Context) error {
	defer l.stopNeighbor()
	if err := l.Prepare(ctx); err != nil {
		return err
	}
	probing, stop := context.WithCancel(ctx)
	var probes sync.WaitGroup
	defer probes.Wait()
	defer stop()
	var survivors []string
	if err := l.splitOff(ctx); err != nil {
		return err
	}
	defer l.returnOldDisks()()
	if l.Has(RecreateName) && !l.regrows() {
		var err error
		if survivors, err = l.recreate(ctx); err != nil {
			return err
		}
	}
	for i, id := range l.NodeIDs() {
		l.StartProbe(probing, &probes, id, i)
	}
	if err := errors.Join(l.returnSurvivors(ctx, survivors), l.restartUpstream(ctx), l.loseDisks(ctx), l.startCopies(ctx)); err != nil {
		return err
	}
	// The addresses change last, because a member that has joined and loses its disk is readmitted only at its old one.
	if err := errors.Join(l.thawReplaced(ctx), l.meetNeighbor(ctx), l.swapAddresses(ctx)); err != nil {
		return err
	}
	lasting, err := l.inject()
	if err == nil {
		time.Sleep(l.Run.Virtual)
		l.checkBusyHost(lasting)
	}
	stop()
	probes.Wait()
	if err = errors.Join(err, l.heal(lasting)); err == nil {
		l.ReadEnds()
	}
	return err
}

// Prepare sets up the disks and the network, and starts all nodes.
func (l *Scenario) Prepare(ctx context.Context) (err error) {
	l.mu.exempt = map[string]bool{}
	if err := l.StoreFor(lastingDiskFaults(l.Fleet)); err != nil {
		return err
	}
	if l.links, err = newLastingLinks(l.Fleet, l.Has(BalancerName)); err != nil {
		return err
	}
	if l.links.balanced {
		if err := l.Balance(ctx); err != nil {
			return err
		}
		l.Tune = func(cfg *cluster.Config) {
			if l.ConfigurePeers(cfg); l.IsMirror(cfg.ID) {
				cfg.Discover = func(context.Context) ([]string, error) { return []string{world.BalancerAddress}, nil }
			}
		}
	}
	if l.routeAddresses(); l.regrows() {
		err = l.regrow(ctx)
	} else {
		err = l.startOlderNeighbor(ctx)
	}
	if err := errors.Join(err, l.Each(l.NodeIDs(), l.Start)); err != nil {
		return err
	}
	l.AwaitAllReady()
	return nil
}

// Has reports whether the run has the named fault.
func (l *Scenario) Has(fault string) bool { return slices.Contains(l.Run.Nemeses, fault) }

// Record adds a fault to the trace and to the list that follows the findings.
func (l *Scenario) Record(format string, args ...any) {
	text := fmt.Sprintf("at %v %s", l.Clock().Round(time.Millisecond), strings.TrimSpace(fmt.Sprintf(format, args...)))
	l.injected = append(l.injected, text)
	fmt.Fprintln(l.Log, text)
}

// heal ends the faults. It restarts the members outside the core, which may have stopped or be
// about to.
func (l *Scenario) heal(lasting []nemesis.Nemesis) error {
	outside := l.links.outside()
	// The disks come first, because healing a kill would wait forever for a node on a hung disk.
	problems := []error{l.Each(l.IDs(), func(id string) error { return l.SetDisk(id, nemesis.Disk{}) })}
	for _, fault := range lasting {
		problems = append(problems, fault.Heal())
	}
	return errors.Join(append(problems, l.Each(outside, l.Kill), l.Each(outside, l.Start))...)
}

// ReadEnds reports unexpected stops, and reads every node's final state for the counter's checker.
func (l *Scenario) ReadEnds() {
	if l.ReportCrashes(); !l.AwaitAllReady() {
		return
	}
	l.CheckRecovery()
	for _, id := range l.NodeIDs() {
		l.counter.AddFinalTree(id, l.Node(id).Tree())
	}
}
