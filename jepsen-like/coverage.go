package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"

	"example.com/gstate/jepsen-like/scratch"
	"example.com/gstate/jepsen-like/simulate"
	"example.com/gstate/jepsen-like/swarm"
)

const coveredPackages = "example.com/gstate/tree,example.com/gstate/fsm,example.com/gstate/transport," +
	"example.com/gstate/cluster,example.com/gstate/cluster/internal/...,example.com/gstate/cluster/web"

// runCoverage measures which statements of the library CI's simulated seeds execute.
func runCoverage(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("jepsen-like coverage", flag.ContinueOnError)
	flags.SetOutput(stderr)
	profile := flags.String("profile", "coverage.out", "the `file` that receives the profile, for go tool cover")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	summary, err := measureCoverage(ctx, *profile, stdout)
	if err != nil {
		fmt.Fprintln(stderr, "jepsen-like:", err)
		return exitBroken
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
