//go:build !unix

package lock

import (
	"os"
	"os/exec"
)

// setProcessGroup does nothing, because this system cannot signal a process group.
func setProcessGroup(*exec.Cmd) bool { return false }

// forwardedSignals is empty on this system.
var forwardedSignals []os.Signal

// forward does nothing, because the system delivers console signals to the command directly.
func (c *child) forward(os.Signal) {}

// terminate kills the command, because this system has no graceful alternative.
func (c *child) terminate() { c.kill() }

func (c *child) kill() { _ = c.command.Process.Kill() }

// remains returns false, because the command has no process group.
func (c *child) remains() bool { return false }

func exitStatus(state *os.ProcessState) int { return state.ExitCode() }
