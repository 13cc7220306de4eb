package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/jepsen-like/mutation"
	"example.com/gstate/jepsen-like/scratch"
	"example.com/gstate/jepsen-like/simulate"
	"example.com/gstate/jepsen-like/swarm"
)

// The simulated runs of .ci/run.
const (
	ciSeeds   = 12
	ciVirtual = 20 * time.Second
)

// mutatedFiles are the tree, the state machine, and the read and watch paths of a node.
var mutatedFiles = []string{
	"tree/*.go", "fsm/*.go",
	"cluster/read.go", "cluster/watch*.go",
	"cluster/internal/reads/readindex/*.go", "cluster/internal/reads/applied/*.go", "cluster/internal/reads/watch/*.go",
}

// mutationTest holds the flags of the mutate command.
type mutationTest struct {
	seed  uint64
	count int
	only  []string
	limit time.Duration
}

// runMutate injects random one-line bugs and reports which of them CI's seeds detect.
// Survivors need a reader's judgement, since some change no behaviour, so they do not
// affect the exit status.
func runMutate(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	var m mutationTest
	flags := newFlags("jepsen-like mutate", stderr)
	flags.Uint64Var(&m.seed, "seed", 1, "the seed that picks the mutations")
	flags.IntVar(&m.count, "n", 20, "the number of mutations")
	flags.DurationVar(&m.limit, "limit", 2*time.Minute, "the real time after which a run counts as hung")
	flags.Func("only", "run only the mutations with these numbers, as in 3,14 (default all)", func(text string) error {
		m.only = strings.Split(text, ",")
		return nil
	})
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	if err := m.run(ctx, stdout); err != nil {
		return fail(stderr, err)
	}
	return exitPass
}

func (m mutationTest) run(ctx context.Context, out io.Writer) (err error) {
	if m.count < 1 {
		return fmt.Errorf("-n is %d, want 1 or more", m.count)
	}
	candidates, err := mutation.Find(os.DirFS("."), mutatedFiles...)
	if err != nil {
		return err
	}
	drawn := mutation.Draw(candidates, m.seed, m.count)
	fmt.Fprintf(out, "seed %d picks %d of %d possible mutations\n", m.seed, len(drawn), len(candidates))
	dir, err := scratch.Make("", "jepsen-like-mutate-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	program, err := simulate.Build(ctx, dir.Path(), mutation.Overlay("example.com/gstate", drawn))
	if err != nil {
		return err
	}
	program.Limit = m.limit
	tried, detected := 0, 0
	for i, bug := range drawn {
		number := strconv.Itoa(i + 1)
		if m.only != nil && !slices.Contains(m.only, number) {
			continue
		}
		mutant := program
		mutant.Environment = append(slices.Clip(program.Environment), mutation.Variable+"="+number)
		failure, failed, err := firstFailure(ctx, mutant)
		if err != nil {
			return err
		}
		verdict := "SURVIVED"
		if tried++; failed {
			detected++
			verdict = fmt.Sprintf("detected by seed %d %v", failure.Run.Seed, failure.Rules)
		}
		fmt.Fprintf(out, "%s. %v: %s\n", number, bug, verdict)
	}
	fmt.Fprintf(out, "%d of %d mutations detected\n", detected, tried)
	return nil
}

// firstFailure runs CI's seeds in order until one fails.
func firstFailure(ctx context.Context, program simulate.Program) (_ simulate.Attempt, failed bool, _ error) {
	for seed := range uint64(ciSeeds) {
		attempt, err := program.Run(ctx, swarm.Run{Seed: seed + 1, Virtual: ciVirtual})
		if err != nil || attempt.Failed() {
			return attempt, err == nil, err
		}
	}
	return simulate.Attempt{}, false, nil
}

const coveredPackages = "example.com/gstate/tree,example.com/gstate/fsm,example.com/gstate/transport," +
	"example.com/gstate/cluster,example.com/gstate/cluster/internal/...,example.com/gstate/cluster/web"

// runCoverage measures which statements of the library CI's simulated seeds execute.
func runCoverage(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := newFlags("jepsen-like coverage", stderr)
	profile := flags.String("profile", "coverage.out", "the `file` that receives the profile, for go tool cover")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	summary, err := measureCoverage(ctx, *profile, stdout)
	if err != nil {
		return fail(stderr, err)
	}
	return worst(summary)
}

func measureCoverage(ctx context.Context, profile string, out io.Writer) (summary simulate.Summary, err error) {
	dir, err := scratch.Make("", "jepsen-like-coverage-")
	if err != nil {
		return summary, err
	}
	defer func() { err = errors.Join(err, dir.Remove()) }()
	counters := filepath.Join(dir.Path(), "counters")
	// The go command that builds the simulation inherits these flags.
	goFlags := os.Getenv("GOFLAGS") + " -cover -coverpkg=" + coveredPackages
	if err := errors.Join(os.Mkdir(counters, 0o700), os.Setenv("GOFLAGS", goFlags)); err != nil {
		return summary, err
	}
	program, err := simulate.Build(ctx, dir.Path())
	if err != nil {
		return summary, err
	}
	program.Extra = append(program.Extra, "-test.gocoverdir", counters)
	campaign := simulate.Campaign{First: 1, Last: ciSeeds, Given: swarm.Run{Virtual: ciVirtual}, Processes: runtime.NumCPU()}
	if summary, err = campaign.Run(ctx, program, out); err != nil {
		return summary, err
	}
	for _, args := range [][]string{{"percent"}, {"textfmt", "-o", profile}} {
		covdata := exec.CommandContext(ctx, "go", append(append([]string{"tool", "covdata"}, args...), "-i", counters)...)
		covdata.Env, covdata.Stdout, covdata.Stderr = append(os.Environ(), "GOFLAGS="), out, out
		if err := covdata.Run(); err != nil {
			return summary, fmt.Errorf("go tool covdata: %w", err)
		}
	}
	return summary, nil
}
