package nodes

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os/exec"
)

// ReadBackup verifies a backup with the node binary, and returns its revision and its content as
// JSON. The error includes the binary's error output.
func (c *Cluster) ReadBackup(ctx context.Context, backup []byte) (revision uint64, root json.RawMessage, err error) {
	printed, err := c.tool(ctx, backup, "verify", "--json", "-")
	if err != nil {
		return 0, nil, err
	}
	var about struct {
		Revision uint64 `json:"revision"`
	}
	if err := json.Unmarshal(printed, &about); err != nil {
		return 0, nil, fmt.Errorf("unexpected output of node verify %q: %w", printed, err)
	}
	root, err = c.tool(ctx, backup, "export", "--include-temporary", "--from", "-", "-")
	return about.Revision, root, err
}

// tool runs a command of the node binary with the given input, and returns its output.
func (c *Cluster) tool(ctx context.Context, input []byte, arguments ...string) ([]byte, error) {
	command := exec.CommandContext(ctx, c.config.Program.Path, arguments...)
	command.Stdin = bytes.NewReader(input)
	output, err := command.Output()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		err = fmt.Errorf("node %s: %w: %s", arguments[0], err, exit.Stderr)
	}
	return output, err
}
