// Instance is a service that uses the recipes through a mirror. Package overload runs it against a cluster
// that is at a limit. It uses only the API of the last release, so that the same source also compiles to an
// instance of that release.
//
// Usage:
//
//	instance put PATH N       adds N tasks to the queue at PATH
//	instance drain PATH       fails each task of that queue until it is dead, requeues it and acknowledges it
//	instance recipes PATH N   uses every recipe below PATH together with N-1 other instances, and prints its IDs
//
// GSTATE_JOIN and GSTATE_MIRROR_TOKEN select the cluster. The exit status is 1 after any failure.
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"
	"time"

	"example.com/gstate/cluster"
	"example.com/gstate/tree"
)

// timeout bounds a command. The instance enforces it itself, so that it can report the step that hangs.
const timeout = 5 * time.Minute

func main() {
	if err := run(os.Args[1:]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(args []string) error {
	errUsage := errors.New("usage: instance put PATH N | drain PATH | recipes PATH N")
	if len(args) < 2 {
		return errUsage
	}
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	node, err := cluster.Open(ctx, cluster.Config{
		Mirror: true, Join: strings.Split(os.Getenv("GSTATE_JOIN"), ","), MirrorToken: os.Getenv("GSTATE_MIRROR_TOKEN"),
	})
	if err != nil {
		return err
	}
	defer node.Close()
	if err := retry(ctx, func() error { _, err := node.Read(ctx); return err }); err != nil {
		return err
	}
	path := tree.Path(strings.Split(args[1], "."))
	n, _ := strconv.Atoi(args[len(args)-1]) // 0 is rejected below
	switch {
	case args[0] == "drain":
		return drainQueue(ctx, node, path)
	case args[0] == "put" && n > 0:
		return putTasks(ctx, node, path, n)
	case args[0] == "recipes" && n > 0:
		return useRecipes(ctx, node, path, n)
	}
	return errUsage
}

// retry repeats call while it fails because the cluster is overloaded or has no leader.
func retry(ctx context.Context, call func() error) error {
	for {
		err := call()
		temporary := errors.Is(err, cluster.ErrBusy) || errors.Is(err, cluster.ErrNoLeader) ||
			errors.Is(err, cluster.ErrNotReady) || errors.Is(err, cluster.ErrOutcomeUnknown)
		if !temporary || !pause(ctx) {
			return err
		}
	}
}

// pause waits between two attempts, and reports whether ctx is still active.
func pause(ctx context.Context) bool {
	select {
	case <-ctx.Done():
	case <-time.After(100 * time.Millisecond):
	}
	return ctx.Err() == nil
}
