package mutants

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/internal/run/repo"
	"example.com/gstate/jepsen-like/internal/run/scratch"
	"example.com/gstate/jepsen-like/internal/sim/simulate"
	"example.com/gstate/jepsen-like/internal/sim/swarm"
	"example.com/gstate/jepsen-like/overlay"
)

// Hunt tests whether the harness detects mutants.
type Hunt struct {
	// Builders has the builder of each mode.
	Builders map[Mode]Builder
	// OwnTest reports whether the test that a patch names fails with the patch.
	OwnTest func(ctx context.Context, dir string, patch Patch) (bool, error)
	// Tries is the number of searches for each bug. Each uses different seeds, starting at First.
	Tries int
	First uint64
	// Budget, if not zero, overrides the budgets of the patches.
	Budget time.Duration
	// Processes is the number of mutants tested in parallel.
	Processes int
}

// seedsOfTry is the distance between the first seeds of two tries.
const seedsOfTry = 1000

// All tests all mutants, and calls report with each score, one call at a time. An error means that
// a build failed, a run could not be started, or ctx is done.
func (h Hunt) All(ctx context.Context, all []Patch, report func(Score)) (err error) {
	temp, err := scratch.Make("", "jepsen-like-mutants-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, temp.Remove()) }()
	dir := temp.Path()
	baseline := map[Mode]Program{} // the unmodified build of each mode
	for _, patch := range all {
		if patch.Mode != Test && baseline[patch.Mode] == nil {
			if baseline[patch.Mode], err = h.build(ctx, dir, patch.Mode); err != nil {
				return fmt.Errorf("unmodified build: %w", err)
			}
		}
	}
	ctx, stop := context.WithCancelCause(ctx)
	defer stop(nil)
	queue := make(chan Patch, len(all))
	for _, patch := range all {
		queue <- patch
	}
	close(queue)
	var workers sync.WaitGroup
	var reporting sync.Mutex
	for range h.Processes {
		workers.Go(func() {
			for patch := range queue {
				score, err := h.one(ctx, dir, patch, baseline[patch.Mode])
				if err != nil {
					stop(fmt.Errorf("mutant %s: %w", patch.Number, err))
					return
				}
				reporting.Lock()
				report(score)
				reporting.Unlock()
			}
		})
	}
	workers.Wait()
	return context.Cause(ctx)
}

// build builds a program in its own directory.
func (h Hunt) build(ctx context.Context, dir string, mode Mode, changes ...overlay.Set) (Program, error) {
	own, err := os.MkdirTemp(dir, string(mode)+"-")
	if err != nil {
		return nil, err
	}
	return h.Builders[mode].Build(ctx, own, changes...)
}

// one searches for one bug, and then runs the same seeds on the unmodified build.
func (h Hunt) one(ctx context.Context, dir string, patch Patch, baseline Program) (Score, error) {
	score := Score{Patch: patch}
	if patch.Test != "" {
		own, err := os.MkdirTemp(dir, "own-")
		if err == nil {
			score.OwnTestFails, err = h.OwnTest(ctx, own, patch)
		}
		if err != nil {
			return score, err
		}
	}
	if patch.Mode == Test {
		return score, nil
	}
	program, err := h.build(ctx, dir, patch.Mode, patch.Set)
	if err != nil {
		return score, err
	}
	for n := range h.Tries {
		try, err := h.try(ctx, program, patch, h.seedOf(n))
		if err != nil {
			return score, err
		}
		score.Tries = append(score.Tries, try)
		score.Took += try.Took
	}
	score.Sound, err = h.runBaseline(ctx, baseline, patch, score.Tries)
	return score, err
}

// seedOf returns the first seed of a try.
func (h Hunt) seedOf(try int) uint64 { return h.First + uint64(try)*seedsOfTry }

// try runs seeds until the expected checker finds the bug or the budget is spent.
func (h Hunt) try(ctx context.Context, program Program, patch Patch, seed uint64) (Try, error) {
	var try Try
	for began := time.Now(); try.Found == nil && try.Took < cmp.Or(h.Budget, patch.Budget); seed++ {
		run, err := program.Run(ctx, patch, seed)
		if err != nil {
			return try, err
		}
		try.Runs++
		try.Virtual += run.Virtual
		for _, rule := range run.Rules {
			if rule == patch.Checker {
				try.Found = &Alarm{seed, run}
			} else if !slices.Contains(try.Others, rule) {
				try.Others = append(try.Others, rule)
			}
		}
		try.Took = time.Since(began)
	}
	return try, nil
}

// runBaseline repeats the seeds of the tries on the unmodified build.
func (h Hunt) runBaseline(ctx context.Context, baseline Program, patch Patch, tries []Try) (Sound, error) {
	var s Sound
	began := time.Now()
	for n, try := range tries {
		for i := range uint64(try.Runs) {
			seed := h.seedOf(n) + i
			run, err := baseline.Run(ctx, patch, seed)
			if err != nil {
				return s, err
			}
			s.Runs++
			s.Virtual += run.Virtual
			if len(run.Rules) > 0 {
				s.Alarms = append(s.Alarms, Alarm{seed, run})
			}
		}
	}
	s.Took = time.Since(began)
	return s, nil
}

const (
	// ownTestLimit limits a library test. They use virtual time and take about 1 s, but one loops
	// forever with its bug.
	ownTestLimit = time.Minute
	// slowTestLimit limits a test of the harness. A timeout counts as a failure, so it is far above
	// the 2 minutes that the soak test needs to pass.
	slowTestLimit = 30 * time.Minute
)

// OwnTestFails runs the test that the patch names, with the patch applied, and reports whether it
// fails. A test of the harness runs in the slow tier. dir receives the build's files. The working
// directory must be inside the repository.
func (p Patch) OwnTestFails(ctx context.Context, dir string) (bool, error) {
	pkg, name, _ := strings.Cut(p.Test, ".")
	changed, err := overlay.Make(ctx, dir, p.Set)
	if err != nil {
		return false, err
	}
	root, err := repo.Root()
	if err != nil {
		return false, err
	}
	binary := filepath.Join(dir, "own.test")
	// The directory selects the package's own module, which alone requires what its tests import.
	output, err := exec.CommandContext(ctx, "go", "-C", filepath.Join(root, pkg), "test", "-c", "-vet=off", "-overlay", changed, "-o", binary).CombinedOutput()
	if err != nil {
		return false, fmt.Errorf("building the tests of %s: %w\n%s", pkg, err, output)
	}
	limit, environment := ownTestLimit, os.Environ()
	if strings.HasPrefix(pkg, repo.Harness+"/") {
		limit, environment = slowTestLimit, append(environment, "SLOW_TESTS=1")
	}
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	test := exec.CommandContext(limited, binary, "-test.run", "^"+name+"$")
	test.Dir, test.Env = dir, environment
	err = test.Run()
	if ctx.Err() != nil {
		return false, context.Cause(ctx)
	}
	if _, ended := errors.AsType[*exec.ExitError](err); err != nil && !ended {
		return false, fmt.Errorf("running %s: %w", p.Test, err)
	}
	return err != nil, nil
}

// Simulated builds programs for simulated runs.
type Simulated struct {
	// Virtual is the duration of a run's fault phase. Limit is its timeout in real time, after
	// which it counts as a livelock.
	Virtual, Limit time.Duration
}

// Build compiles the simulation.
func (s Simulated) Build(ctx context.Context, dir string, changes ...overlay.Set) (Program, error) {
	program, err := simulate.Build(ctx, dir, changes...)
	program.Limit = s.Limit
	return simulated{s.Virtual, program}, err
}

type simulated struct {
	virtual time.Duration
	program simulate.Program
}

// Run performs a simulated run.
func (s simulated) Run(ctx context.Context, patch Patch, seed uint64) (Run, error) {
	given, err := patch.simulated()
	if err != nil {
		return Run{}, err
	}
	given.Seed, given.Virtual = seed, max(given.Virtual, s.virtual) // a fault may need longer
	attempt, err := s.program.Run(ctx, given)
	if err != nil {
		return Run{}, err
	}
	run := Run{Virtual: attempt.Virtual, Command: attempt.Run.Command()}
	if attempt.Failed() {
		run.Rules, run.Finding = attempt.Rules, strings.Join(attempt.Findings[:min(len(attempt.Findings), 1)], "")
	}
	return run, nil
}

// simulated returns the parameters that all runs of a patch share.
func (p Patch) simulated() (swarm.Run, error) {
	run := swarm.Run{Kind: p.Workload, Mirrors: swarm.NoMirrors}
	if p.Faults != Any {
		run.Nemeses = strings.Split(p.Faults, ",")
	}
	if workload, ok := strings.CutPrefix(p.Workload, swarm.Service+"/"); ok {
		run.Kind, run.Workloads = swarm.Service, []string{workload}
	}
	flags := flag.NewFlagSet(p.File, flag.ContinueOnError)
	run.Bind(flags)
	if err := flags.Parse(p.Sizes); err != nil {
		return swarm.Run{}, fmt.Errorf("%w: %s: %w", ErrPatch, p.File, err)
	}
	return run, nil
}
