package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"example.com/gstate/jepsen-like/harness"
	"example.com/gstate/jepsen-like/mutants"
	"example.com/gstate/jepsen-like/nodes"
	"example.com/gstate/jepsen-like/overlay"
)

// errFailed is matched by the error of a run whose nemesis failed, so that its findings prove
// nothing.
var errFailed = errors.New("the harness failed")

// realRuns builds programs for runs on real processes.
type realRuns struct {
	// time is the duration of the fault phase.
	time time.Duration
}

// Build compiles the node binary.
func (r realRuns) Build(ctx context.Context, dir string, changes ...overlay.Set) (mutants.Program, error) {
	program, err := nodes.Build(ctx, dir, changes...)
	return realProgram{realRuns: r, dir: dir, program: program, others: new(others), unmodified: len(changes) == 0}, err
}

type realProgram struct {
	realRuns
	dir     string
	program nodes.Program
	others  *others
	// unmodified is set if no bug is injected.
	unmodified bool
}

// others caches the binaries of older releases by commit.
type others struct {
	sync.Mutex
	paths map[string]string
}

// build returns the binary of a commit, building it on first use. An empty commit has none.
func (o *others) build(ctx context.Context, dir, commit string) (path string, err error) {
	o.Lock()
	defer o.Unlock()
	if commit == "" || o.paths[commit] != "" {
		return o.paths[commit], nil
	}
	if path, err = nodes.BuildCommit(ctx, dir, commit); err == nil {
		o.paths = map[string]string{commit: path}
	}
	return path, err
}

// Run performs a run. It keeps the run directory only after a false alarm.
func (p realProgram) Run(ctx context.Context, patch mutants.Patch, seed uint64) (run mutants.Run, err error) {
	dir, err := os.MkdirTemp(p.dir, fmt.Sprintf("seed-%d-", seed))
	if err != nil {
		return run, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	config := defaults()
	config.Time, config.Seed, config.Workloads = p.time, seed, []string{patch.Workload}
	if patch.Faults != mutants.Any {
		config.Nemeses = strings.Split(patch.Faults, ",")
	}
	if config.Other, err = p.others.build(ctx, p.dir, patch.Other); err != nil {
		return run, err
	}
	verdict, err := onProcesses(ctx, config, p.program, dir, io.Discard)
	if err != nil {
		return run, err
	}
	if verdict.Outcome() == harness.Broken {
		return run, fmt.Errorf("%w: %s", errFailed, verdict.Failure)
	}
	run.Command = fmt.Sprintf("go run ./jepsen-like -seed %d -time %v -workload %s -nemesis %s",
		seed, config.Time, patch.Workload, strings.Join(config.Nemeses, ","))
	if patch.Other != "" {
		run.Command += " -other-commit " + patch.Other
	}
	run.Rules, run.Finding = broken(verdict)
	if p.unmodified && len(run.Rules) > 0 {
		// Real runs are not deterministic, so this may be the only evidence of a bug.
		kept := filepath.Join(os.TempDir(), "jepsen-like-alarm-"+filepath.Base(dir))
		run.Finding = fmt.Sprintf("kept in %s: %s", kept, run.Finding)
		return run, os.Rename(dir, kept)
	}
	return run, nil
}

// broken returns each violated rule once, and the first finding.
func broken(verdict harness.Verdict) (rules []string, finding string) {
	for _, violation := range verdict.Violations {
		if !slices.Contains(rules, violation.Rule) {
			rules = append(rules, violation.Rule)
		}
	}
	if len(verdict.Violations) > 0 {
		finding = verdict.Violations[0].String()
	}
	return rules, finding
}
