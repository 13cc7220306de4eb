package world

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/overlay/seeded"
)

// Simulation collects the trace and the result of one run.
type Simulation struct {
	// Run holds the parameters.
	Run swarm.Run
	// Trace receives the run's events and the nodes' logs.
	Trace *Trace
	// Bug is the bug to inject for clients of the Go API.
	Bug Bug

	storeDir string
	result   swarm.Result
}

// NewSimulation returns a run without findings. StoreDir is as in World. traceTo, if not nil, receives a copy of the trace.
func NewSimulation(run swarm.Run, b Bug, storeDir string, traceTo io.Writer) *Simulation {
	return &Simulation{Run: run, Trace: newTrace(traceTo), Bug: b, storeDir: storeDir, result: swarm.Result{Run: run, Outcome: swarm.Pass}}
}

// NewWorld is like New, for a cluster that logs to the trace and may have simulated disks.
func (s *Simulation) NewWorld(t *testing.T, run swarm.Run, b Bug, tune func(*cluster.Config)) *World {
	w := New(t, run, b, tune)
	w.Log, w.StoreDir = s.Trace, s.storeDir
	return w
}

// Result returns the result so far, with the hash of the trace.
func (s *Simulation) Result() swarm.Result {
	result := s.result
	result.Records, result.Trace = s.Trace.sum()
	return result
}

// InBubble runs a function in a seeded bubble, and records its virtual time.
func (s *Simulation) InBubble(t *testing.T, run func(t *testing.T)) {
	synctest.Test(t, func(t *testing.T) {
		SeedBubble(t, s.Run)
		began := time.Now()
		ctx, stop := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			collect(ctx)
		}()
		run(t)
		stop()
		<-done
		s.result.Virtual = time.Since(began)
	})
	// Checking need not be deterministic, except in its findings.
	debug.SetGCPercent(100)
}

// PlayWorkload performs a run whose clients call the Go API.
func (s *Simulation) PlayWorkload(t *testing.T, k WorkloadKind) {
	load := k.Load()
	var findings []string
	var err error
	s.InBubble(t, func(t *testing.T) {
		w := s.NewWorld(t, s.Run, s.Bug, Tuning(load))
		w.Run.Period = cmp.Or(w.Run.Period, k.Period)
		err = NewFleet(w).RunWorkload(load)
		findings = w.Findings()
		s.AddRaftViolations(w)
	})
	if err != nil {
		t.Fatalf("the harness failed: %v\n%s", err, strings.Join(findings, "\n"))
	}
	checked, done := load.Check()
	fmt.Fprintln(s.Trace, findings, checked, done)
	s.Add(s.Run.Kind, DistinctFirst(append(findings, checked...))...)
	if enough := k.Enough * int(s.Run.Virtual/time.Second) / int(ShortRun(0).Virtual/time.Second); done < enough {
		s.Void(fmt.Sprintf("only %d operations were checked, want at least %d", done, enough))
	}
	if load, ok := load.(Covered); ok {
		summary, enough := load.Coverage()
		fmt.Fprintln(s.Trace, summary)
		if !enough {
			s.Void(summary)
		}
	}
}

// AddRaftViolations adds the violations of Raft's invariants to the result. They precede the other
// findings, which they may have caused.
func (s *Simulation) AddRaftViolations(w *World) {
	for _, violation := range w.Safety.TakeViolations() {
		fmt.Fprintln(s.Trace, violation)
		s.Add(string(violation.Rule), violation.String())
	}
	elections, commits := w.Safety.Observed()
	fmt.Fprintf(s.Trace, "checked Raft's invariants on %d elections and %d committed entries\n", elections, commits)
}

// Add records violations of a rule.
func (s *Simulation) Add(rule string, findings ...string) {
	if len(findings) == 0 {
		return
	}
	s.result.Outcome = swarm.Violation
	if !slices.Contains(s.result.Rules, rule) {
		s.result.Rules = append(s.result.Rules, rule)
	}
	s.result.Findings = append(s.result.Findings, findings...)
}

// Void records why the run is inconclusive, unless it found a violation.
func (s *Simulation) Void(reasons ...string) {
	if len(reasons) > 0 && s.result.Outcome == swarm.Pass {
		s.result.Outcome = swarm.Void
		s.result.Findings = append(s.result.Findings, reasons...)
	}
}

// SeedBubble seeds the bubble, if the binary supports that.
func SeedBubble(t *testing.T, run swarm.Run) {
	if err := seeded.Bubble(run.Seed); err != nil {
		t.Log(err)
	}
}

// collectPeriod is the interval between checks for garbage. A busy second leaves about 10 MB.
const collectPeriod = time.Second

// collect collects garbage while nothing else runs, until ctx is done.
func collect(ctx context.Context) {
	ticks := time.NewTicker(collectPeriod)
	defer ticks.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticks.C:
			synctest.Wait()
			seeded.Collect()
		}
	}
}

// DistinctFirst moves the first finding of each guarantee to the front, because only a few findings are printed.
func DistinctFirst(findings []string) []string {
	var firsts, others []string
	seen := map[string]bool{}
	for _, finding := range findings {
		if guarantee, _, _ := strings.Cut(finding, ":"); seen[guarantee] {
			others = append(others, finding)
		} else {
			firsts, seen[guarantee] = append(firsts, finding), true
		}
	}
	return append(firsts, others...)
}
