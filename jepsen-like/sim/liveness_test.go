package sim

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
	"example.com/gstate/jepsen-like/nemesis"
	"example.com/gstate/jepsen-like/swarm"
	"example.com/gstate/jepsen-like/tier"
)

// livenessKind is the kind of run whose faults are not healed before progress is required.
const livenessKind = "liveness"

// longestLiveness limits a liveness run. Nothing new happens once the disk timeout of 20 s has
// stopped a node and the others have recovered.
const longestLiveness = 40 * time.Second

// livenessRun returns a short run with mirrors behind the load balancer.
func livenessRun(seed uint64, faults ...string) swarm.Run {
	return swarm.Run{Seed: seed, Kind: livenessKind, Virtual: progressMax + time.Second, Nodes: 3, Mirrors: 2, Nemeses: append(faults, balancerName)}
}

func TestNodesServeOrAreNotReadyWhileFaultsLast(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := livenessRun(*first+i, recreateName, upstreamRestartName, nemesis.PartitionOneName)
		if got := playWith(t, "", run); got.Outcome != swarm.Pass {
			t.Errorf("%s\n%s\nto reproduce it:\n\t%s", got.Outcome, strings.Join(got.Findings, "\n"), run.Command())
		}
	}
}

func TestMinoritiesLoseTheirDisksAfterTheMembersHaveChanged(t *testing.T) {
	for i := range uint64(seedCount()) {
		run := swarm.Run{Seed: *first + i, Kind: livenessKind, Virtual: time.Second, Nodes: 5, Nemeses: []string{regrowthName, nemesis.DiskLossName}}
		if got := playWith(t, "", run); got.Outcome != swarm.Pass {
			t.Errorf("%s\n%s\nto reproduce it:\n\t%s", got.Outcome, strings.Join(got.Findings, "\n"), run.Command())
		}
	}
}

func TestLivenessFindsInjectedBugs(t *testing.T) {
	tier.Slow(t)
	for bug, guarantee := range map[string]string{
		"stale-reads": "Read includes", "unbounded-reads": "ReadWithin includes", "always-ready": "a ready node serves",
	} {
		got := playWith(t, bug, livenessRun(1, nemesis.PartitionOneName))
		if !strings.Contains(strings.Join(got.Findings, "\n"), guarantee) {
			t.Errorf("the bug %s gave the findings %q, want one with %q", bug, got.Findings, guarantee)
		}
	}
}

// liveness is a run in which one quorum, the core, stays healthy and connected. All faults
// outside the core last until the end, while a probe on each node checks its progress.
type liveness struct {
	*fleet
	links *lastingLinks
	// counter has the probes' writes, and acks the totals that they returned.
	counter counter
	acks    acks
	// injected describes the faults so far.
	injected []string
	// required reports whether a node must serve now.
	required func(id string) bool
	// slowdown multiplies the probes' pauses.
	slowdown int
	// predecessor is nil unless the run has the fault oldDisksName.
	predecessor *predecessor

	mu struct {
		sync.Mutex
		// foreign holds the nodes that still have the state of an earlier cluster.
		foreign map[string]bool
	}
}

// playLiveness performs a run of livenessKind.
func (s *simulation) playLiveness(t *testing.T) {
	l := &liveness{slowdown: 1}
	l.required = l.reachesCore
	s.playProbed(t, l, s.run, nil, l.play)
}

// playProbed gives l the nodes of run, calls play, and checks the probes' writes.
func (s *simulation) playProbed(t *testing.T, l *liveness, run swarm.Run, tune func(*cluster.Config), play func(context.Context) error) {
	var err error
	s.inBubble(t, func(t *testing.T) {
		l.fleet = newFleet(newWorld(t, run, plantedBugs[s.bug].inside, tune))
		l.log = s.trace
		ctx, stop := context.WithCancel(t.Context())
		err = play(ctx)
		stop()
		err = errors.Join(err, l.close())
		s.addRaftViolations(l.world)
	})
	checked, done := l.counter.check()
	findings := append(l.findings(), checked...)
	fmt.Fprintln(s.trace, l.injected, findings, done)
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(findings, "\n"))
	}
	if len(findings) > 0 {
		s.add(run.Kind, append(findings, "the faults were: "+strings.Join(l.injected, "; "))...)
	}
	if enough := int(s.run.Virtual / time.Second); done < enough {
		s.void(fmt.Sprintf("only %d writes were acknowledged, want at least %d", done, enough))
	}
}

// play starts the nodes, injects the faults, probes for the run's time, and then heals everything
// to compare the nodes' states.
func (l *liveness) play(ctx context.Context) error {
	if err := l.prepare(ctx); err != nil {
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
	if l.has(recreateName) && !l.regrows() {
		var err error
		if survivors, err = l.recreate(ctx); err != nil {
			return err
		}
	}
	for i, id := range l.nodeIDs() {
		newProbe(l, id, i).start(probing, &probes)
	}
	if err := errors.Join(l.returnSurvivors(ctx, survivors), l.restartUpstream(ctx), l.loseDisks(ctx), l.startCopies(ctx)); err != nil {
		return err
	}
	lasting, err := l.inject()
	if err == nil {
		time.Sleep(l.run.Virtual)
	}
	stop()
	probes.Wait()
	if err = errors.Join(err, l.heal(lasting)); err == nil {
		l.readEnds()
	}
	return err
}

// prepare sets up the disks and the network, and starts all nodes.
func (l *liveness) prepare(ctx context.Context) (err error) {
	l.mu.foreign = map[string]bool{}
	if err := l.storeFor(lastingDiskFaults(l.fleet)); err != nil {
		return err
	}
	if l.links, err = newLastingLinks(l.fleet, l.has(balancerName)); err != nil {
		return err
	}
	if l.links.balanced {
		if err := l.balance(ctx); err != nil {
			return err
		}
		l.tune = func(cfg *cluster.Config) {
			if l.configurePeers(cfg); l.isMirror(cfg.ID) {
				cfg.Discover = func(context.Context) ([]string, error) { return []string{balancerAddress}, nil }
			}
		}
	}
	if l.regrows() {
		err = l.regrow(ctx)
	}
	if err := errors.Join(err, l.each(l.nodeIDs(), l.Start)); err != nil {
		return err
	}
	l.awaitAllReady()
	return nil
}

func (l *liveness) has(fault string) bool { return slices.Contains(l.run.Nemeses, fault) }

// record adds a fault to the trace and to the list that follows the findings.
func (l *liveness) record(format string, args ...any) {
	text := fmt.Sprintf("at %v %s", l.clock().Round(time.Millisecond), strings.TrimSpace(fmt.Sprintf(format, args...)))
	l.injected = append(l.injected, text)
	fmt.Fprintln(l.log, text)
}

// heal ends the faults. It restarts the members outside the core, which may have stopped or be
// about to.
func (l *liveness) heal(lasting []nemesis.Nemesis) error {
	outside := l.links.outside()
	// The disks come first, because healing a kill would wait forever for a node on a hung disk.
	problems := []error{l.each(l.IDs(), func(id string) error { return l.SetDisk(id, nemesis.Disk{}) })}
	for _, fault := range lasting {
		problems = append(problems, fault.Heal())
	}
	return errors.Join(append(problems, l.each(outside, l.Kill), l.each(outside, l.Start))...)
}

// readEnds reports unexpected stops, and reads every node's final state for the counter's checker.
func (l *liveness) readEnds() {
	if l.reportCrashes(); !l.awaitAllReady() {
		return
	}
	l.recover()
	for _, id := range l.nodeIDs() {
		l.counter.ends = append(l.counter.ends, end{of: id, state: l.node(id).Tree()})
	}
}
