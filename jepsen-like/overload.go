package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/internal/overload"
	"example.com/gstate/jepsen-like/internal/run/nodes"
	"example.com/gstate/jepsen-like/internal/run/scratch"
)

// runOverload loads three real members and a mirror that have a memory limit, or upgrades a full cluster.
func runOverload(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := newFlags("jepsen-like overload", stderr)
	memory := flags.Int64("memory", 300, "the memory limit (RLIMIT_DATA) of each node in `MB`; 0 is none")
	duration := flags.Duration("time", time.Minute, "how long to send expensive requests")
	maxWait := flags.Duration("max-wait", time.Second, "how long a small write may wait beside them")
	maxResume := flags.Duration("max-resume", 2*time.Second, "how long a drained cluster may take to accept a write")
	seed := flags.Uint64("seed", 1, "the seed that draws the requests")
	other := flags.String("other-commit", "", "instead, use every recipe while a full cluster is upgraded from this `commit`, with -memory as the budget")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	if *other != "" && *memory*1e6 < leastBudget {
		return fail(stderr, fmt.Errorf("-other-commit needs a -memory of at least %d", leastBudget/1_000_000))
	}
	result, err := overloadNodes(ctx, stdout, func(dir string, program nodes.Program) (overload.Result, error) {
		if *other == "" {
			config := nodes.Config{Program: program, Dir: dir, Count: 3, Mirrors: 1, Couch: true, Memory: *memory * 1e6, Defaults: true}
			return onNodes(config, func(c *nodes.Cluster) (overload.Result, error) {
				return overload.Run(ctx, c, *seed, *duration)
			})
		}
		former, err := nodes.BuildCommit(ctx, dir, *other)
		if err != nil {
			return overload.Result{}, fmt.Errorf("-other-commit: %w", err)
		}
		return overloadRecipes(ctx, nodes.Config{Program: program, Former: former, Dir: dir, Count: 3, Budget: *memory * 1e6, Defaults: true}, *other)
	})
	if err != nil {
		return fail(stderr, err)
	}
	for _, stage := range result.Stages {
		fmt.Fprintln(stdout, stage)
	}
	for _, name := range slices.Sorted(maps.Keys(result.Statuses)) {
		fmt.Fprintf(stdout, "%s: responses by status %v\n", name, result.Statuses[name])
	}
	fmt.Fprintf(stdout, "small writes: responses by status %v, longest wait %v\n", result.SmallWrites, result.LongestWait.Round(time.Millisecond))
	for _, name := range slices.Sorted(maps.Keys(result.Limits)) {
		fmt.Fprintf(stdout, "cycles at the limit (%s): %d\n", name, result.Limits[name])
	}
	fmt.Fprintf(stdout, "tasks failed, requeued and acknowledged at a limit: %d\n", result.Tasks)
	for _, id := range slices.Sorted(maps.Keys(result.PeakRSS)) {
		fmt.Fprintf(stdout, "node %s: peak RSS %d MB\n", id, result.PeakRSS[id]/1e6)
	}
	atMost := func(guarantee string, seen, limit time.Duration, running string) {
		if seen > limit {
			result.Violations = append(result.Violations, fmt.Sprintf("guarantee: %s\n  seen: a delay of %v; want at most %v\n  running: %s",
				guarantee, seen.Round(time.Millisecond), limit, running))
		}
	}
	atMost("a small write does not wait long (-max-wait)", result.LongestWait, *maxWait, result.During)
	atMost("writes resume once data is removed (-max-resume)", result.LongestResume, *maxResume, result.ResumeDuring)
	for _, violation := range result.Violations {
		fmt.Fprintln(stdout, "VIOLATION:", violation)
	}
	if len(result.Violations) > 0 {
		return exitViolation
	}
	fmt.Fprintln(stdout, "PASS")
	return exitPass
}

// overloadNodes builds the node binary and calls run. It keeps the nodes' logs and data only after a violation.
func overloadNodes(ctx context.Context, out io.Writer, run func(dir string, program nodes.Program) (overload.Result, error)) (result overload.Result, err error) {
	dir, err := scratch.Make("", "jepsen-like-overload-")
	if err != nil {
		return result, err
	}
	defer func() {
		if len(result.Violations) == 0 {
			err = errors.Join(err, dir.Remove())
			return
		}
		fmt.Fprintln(out, "data and logs:", dir.Path())
		err = errors.Join(err, dir.Keep())
	}()
	program, err := nodes.Build(ctx, dir.Path())
	if err != nil {
		return result, err
	}
	return run(dir.Path(), program)
}

// leastBudget is the smallest budget with which the nodes accept the requests of an upgrade run.
const leastBudget = 48_000_000

// overloadRecipes uses every recipe at each stage of the upgrade of a full cluster from commit.
func overloadRecipes(ctx context.Context, config nodes.Config, commit string) (_ overload.Result, err error) {
	binaries := overload.Binaries{FormerNode: config.Former}
	if binaries.Instance, err = nodes.BuildClient(ctx, config.Dir, overload.InstanceDir, ""); err != nil {
		return overload.Result{}, err
	}
	if binaries.FormerInstance, err = nodes.BuildClient(ctx, config.Dir, overload.InstanceDir, commit); err != nil {
		return overload.Result{}, fmt.Errorf("-other-commit: %w", err)
	}
	return onNodes(config, func(c *nodes.Cluster) (overload.Result, error) { return overload.RunRecipeUpgrade(ctx, c, binaries) })
}

// onNodes calls run with a new cluster, and stops the cluster afterwards.
func onNodes(config nodes.Config, run func(*nodes.Cluster) (overload.Result, error)) (result overload.Result, err error) {
	cluster, err := nodes.New(config)
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	return run(cluster)
}
