package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"maps"
	"slices"
	"time"

	"example.com/gstate/jepsen-like/nodes"
	"example.com/gstate/jepsen-like/overload"
	"example.com/gstate/jepsen-like/scratch"
)

// runOverload sends expensive requests to three real nodes that have a memory limit.
func runOverload(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	flags := flag.NewFlagSet("jepsen-like overload", flag.ContinueOnError)
	flags.SetOutput(stderr)
	memory := flags.Int64("memory", 300, "the memory limit (RLIMIT_DATA) of each node in `MB`; 0 is none")
	duration := flags.Duration("time", time.Minute, "how long to send expensive requests")
	maxWait := flags.Duration("max-wait", time.Second, "how long a small write may wait beside them")
	seed := flags.Uint64("seed", 1, "the seed that orders the requests")
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	result, err := overloadNodes(ctx, *memory*1e6, *seed, *duration, stdout)
	if err != nil {
		fmt.Fprintln(stderr, "jepsen-like:", err)
		return exitBroken
	}
	for _, name := range slices.Sorted(maps.Keys(result.Statuses)) {
		fmt.Fprintf(stdout, "%s: responses by status %v\n", name, result.Statuses[name])
	}
	fmt.Fprintf(stdout, "small writes: responses by status %v, longest wait %v during %q\n",
		result.SmallWrites, result.LongestWait.Round(time.Millisecond), result.During)
	if result.LongestWait > *maxWait {
		result.Violations = append(result.Violations, fmt.Sprint("a small write waited longer than ", *maxWait))
	}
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
	cluster, err := nodes.New(nodes.Config{Program: program, Dir: dir.Path(), Count: 3, Memory: memory, Defaults: true})
	if err != nil {
		return result, err
	}
	defer func() { err = errors.Join(err, cluster.Close()) }()
	return overload.Run(ctx, cluster, seed, duration)
}
