package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/nodes"
	"example.com/gstate/jepsen-like/overload"
	"example.com/gstate/jepsen-like/scratch"
)

// runOverload loads three real members and a mirror that have a memory limit.
func runOverload(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := newFlags("jepsen-like overload", stderr)
	memory := flags.Int64("memory", 300, "the memory limit (RLIMIT_DATA) of each node in `MB`; 0 is none")
	duration := flags.Duration("time", time.Minute, "how long to send expensive requests")
	maxWait := flags.Duration("max-wait", time.Second, "how long a small write may wait beside them")
	maxResume := flags.Duration("max-resume", 2*time.Second, "how long a drained cluster may take to accept a write")
	seed := flags.Uint64("seed", 1, "the seed that draws the requests")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	result, err := overloadNodes(ctx, *memory*1e6, *seed, *duration, stdout)
	if err != nil {
		return fail(stderr, err)
	}
	for _, name := range slices.Sorted(maps.Keys(result.Statuses)) {
		fmt.Fprintf(stdout, "%s: responses by status %v\n", name, result.Statuses[name])
	}
	fmt.Fprintf(stdout, "small writes: responses by status %v, longest wait %v\n", result.SmallWrites, result.LongestWait.Round(time.Millisecond))
	for _, name := range slices.Sorted(maps.Keys(result.Limits)) {
		fmt.Fprintf(stdout, "cycles at the limit (%s): %d\n", name, result.Limits[name])
	}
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

// overloadNodes keeps the nodes' logs and data only if one of them has failed.
func overloadNodes(ctx context.Context, memory int64, seed uint64, duration time.Duration, out io.Writer) (result overload.Result, err error) {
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
	cluster, err := nodes.New(nodes.Config{Program: program, Dir: dir.Path(), Count: 3, Mirrors: 1, Couch: true, Memory: memory, Defaults: true})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	return overload.Run(ctx, cluster, seed, duration)
}
