package overload

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"

	"example.com/gstate/jepsen-like/internal/run/nodes"
)

// InstanceDir is the directory, from the repository's root, of the service that uses the recipes.
const InstanceDir = "jepsen-like/internal/overload/instance"

// program runs a binary until it exits, and returns its output. The error includes its error output.
type program func(ctx context.Context, args ...string) (output string, err error)

// programAt returns the binary at path, with the settings by which it joins cluster as a mirror.
func programAt(path string, cluster *nodes.Cluster) program {
	return func(ctx context.Context, args ...string) (string, error) {
		command := exec.CommandContext(ctx, path, args...)
		command.Env = append(os.Environ(), cluster.MirrorEnvironment()...)
		var problems strings.Builder
		command.Stderr = &problems
		output, err := command.Output()
		if err != nil {
			err = fmt.Errorf("%w: %s", err, strings.TrimSpace(problems.String()))
		}
		return strings.TrimSpace(string(output)), err
	}
}

// consumersWork is the guarantee that a limit stops only producers.
const consumersWork = "locks and consumers work at a limit"

// putTasks adds n tasks to the queue at path, and reports whether it has succeeded.
func (r *run) putTasks(ctx context.Context, instance program, path string, n int) bool {
	_, err := instance(ctx, "put", path, strconv.Itoa(n))
	if err != nil && ctx.Err() == nil {
		r.violate("a cluster below its limits accepts tasks", "adding %d tasks to %s: %v", n, path, err)
	}
	return err == nil
}

// drainQueue fails, requeues and acknowledges every task of the queue at path, of which there are at least least.
func (r *run) drainQueue(ctx context.Context, path string, least int, l limit) {
	output, err := r.instance(ctx, "drain", path)
	drained, _ := strconv.Atoi(output) // a failed instance prints no number
	switch {
	case ctx.Err() != nil:
	case err != nil:
		r.violate(consumersWork, "draining a queue at the limit (%s): %v", l.name, err)
	case drained < least:
		r.violate(consumersWork, "draining a queue at the limit (%s) delivered %d tasks; want at least %d", l.name, drained, least)
	}
	r.result.Tasks += drained
}
