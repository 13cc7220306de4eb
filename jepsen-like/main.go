package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"

	"example.com/gstate/jepsen-like/internal/run/harness"
	"example.com/gstate/jepsen-like/internal/run/report"
)

// The exit statuses.
const (
	exitPass = iota
	// exitViolation: the cluster violated a guarantee.
	exitViolation
	// exitVoid: nothing failed, but the run tested too little.
	exitVoid
	// exitBroken: the harness failed or was interrupted.
	exitBroken
)

var statuses = map[harness.Outcome]int{
	harness.Pass:      exitPass,
	harness.Violation: exitViolation,
	harness.Void:      exitVoid,
	harness.Broken:    exitBroken,
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	// A second signal kills the process. Its leftovers are removed as after a crash.
	context.AfterFunc(ctx, stop)
	os.Exit(run(ctx, os.Args[1:], os.Stdout, os.Stderr))
}

// commands are the subcommands. Without one, the harness runs real processes.
var commands = map[string]func(ctx context.Context, args []string, stdout, stderr io.Writer) int{
	"check":     check,
	"simulate":  runSimulations,
	"mutants":   runHunt,
	"overload":  runOverload,
	"run-queue": runTable,
}

// run executes a command line and returns the exit status. If ctx is done, it stops all nodes
// before it returns.
func run(ctx context.Context, args []string, stdout, stderr io.Writer) int {
	if len(args) > 0 && commands[args[0]] != nil {
		return commands[args[0]](ctx, args[1:], stdout, stderr)
	}
	config, err := parse(args, stderr)
	if err != nil {
		return flagStatus(err)
	}
	result, err := execute(ctx, config, stdout)
	if err != nil {
		return fail(stderr, err)
	}
	return statuses[result.Outcome()]
}

// fail prints an error of the harness and returns its exit status.
func fail(stderr io.Writer, err error) int {
	fmt.Fprintln(stderr, "jepsen-like:", err)
	return exitBroken
}

// flagStatus returns the exit status for a flag error, which has already been printed.
func flagStatus(err error) int {
	if errors.Is(err, flag.ErrHelp) {
		return exitPass
	}
	return exitBroken
}

// check checks kept runs with the current checkers and rewrites their reports. It returns the worst
// status.
func check(_ context.Context, args []string, stdout, stderr io.Writer) int {
	flags := newFlags("jepsen-like check", stderr)
	flags.Usage = func() { fmt.Fprintln(stderr, "usage: jepsen-like check DIR...") }
	if err := flags.Parse(args); err != nil {
		return flagStatus(err)
	}
	if flags.NArg() == 0 {
		flags.Usage()
		return exitBroken
	}
	worst := exitPass
	for _, dir := range flags.Args() {
		status, err := checkOne(dir, stdout)
		if err != nil {
			fmt.Fprintf(stderr, "jepsen-like: check %s: %v\n", dir, err)
			status = exitBroken
		}
		if severity[status] > severity[worst] {
			worst = status
		}
	}
	return worst
}

// severity orders the exit statuses. A broken run ranks highest because it may hide a violation.
var severity = map[int]int{exitPass: 0, exitVoid: 1, exitViolation: 2, exitBroken: 3}

func checkOne(dir string, out io.Writer) (status int, err error) {
	record, err := harness.Load(dir)
	if err != nil {
		return 0, err
	}
	v, err := record.Judge()
	if err != nil {
		return 0, err
	}
	record.Print(out, v)
	return statuses[v.Outcome()], report.Write(dir, record, v)
}
