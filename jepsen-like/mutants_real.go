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

// errFailed is matched by the error of a run in which the nemesis has failed: what it
// finds says nothing of the bug.
var errFailed = errors.New("the harness is broken")

// realRuns builds systems that are hunted by runs of real processes.
type realRuns struct {
	// time is how long the faults of a run go on.
	time time.Duration
}

// Build makes the program of the nodes.
func (r realRuns) Build(ctx context.Context, dir string, changes ...overlay.Set) (mutants.Program, error) {
	program, err := nodes.Build(ctx, dir, changes...)
	return realProgram{realRuns: r, dir: dir, program: program, others: new(others), sound: len(changes) == 0}, err
}

type realProgram struct {
	realRuns
	dir     string
	program nodes.Program
	others  *others
	// sound says that no bug is planted.
	sound bool
}

// others are the programs of former releases, by their commit.
type others struct {
	sync.Mutex
	paths map[string]string
}

// build returns the program of a commit, and none for none. It is built once.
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

// Run makes a run. It leaves nothing behind, unless it finds something in the sound system.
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
	if p.sound && len(run.Rules) > 0 {
		// A run of real processes does not repeat itself: this may be the only trace of a bug.
		kept := filepath.Join(os.TempDir(), "jepsen-like-alarm-"+filepath.Base(dir))
		run.Finding = fmt.Sprintf("kept in %s: %s", kept, run.Finding)
		return run, os.Rename(dir, kept)
	}
	return run, nil
}

// broken returns the rules that were broken, each once, and the first finding.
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
