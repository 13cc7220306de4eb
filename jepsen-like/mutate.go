package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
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
	"cluster/internal/readindex/*.go", "cluster/internal/applied/*.go", "cluster/internal/watch/*.go",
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
	flags := flag.NewFlagSet("jepsen-like mutate", flag.ContinueOnError)
	flags.SetOutput(stderr)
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
		fmt.Fprintln(stderr, "jepsen-like:", err)
		return exitBroken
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
