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

	"example.com/gstate/jepsen-like/harness"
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
	"check":    check,
	"simulate": runSimulations,
	"mutants":  runHunt,
	"mutate":   runMutate,
	"coverage": runCoverage,
	"overload": runOverload,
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
		fmt.Fprintln(stderr, "jepsen-like:", err)
		return exitBroken
	}
	return statuses[result.Outcome()]
}

// flagStatus returns the exit status for a flag error, which has already been printed.
func flagStatus(err error) int {
	if errors.Is(err, flag.ErrHelp) {
		return exitPass
	}
	return exitBroken
}
