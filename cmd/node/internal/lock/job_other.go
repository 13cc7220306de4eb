//go:build !linux

package lock

import "os/exec"

// startJob starts the command as a direct child. Only Linux has a supervisor.
func startJob(command *exec.Cmd, _ *queueEntry) (job, error) { return startChild(command) }
