//go:build unix

package lock

import (
	"os"
	"os/exec"
	"syscall"

	"golang.org/x/sys/unix"

	"example.com/gstate/cmd/node/internal/proc"
)

// setProcessGroup gives the command its own process group, so that it can be stopped together with its
// children, and reports whether it did. In the foreground of a terminal the command stays in the
// current group. Otherwise reading the terminal would suspend it, and Ctrl-Z would not suspend both
// processes.
func setProcessGroup(command *exec.Cmd) bool {
	proc.TieToParent(command)
	if command.SysProcAttr == nil {
		command.SysProcAttr = new(syscall.SysProcAttr)
	}
	command.SysProcAttr.Setpgid = !inForeground(command.Stdin)
	return command.SysProcAttr.Setpgid
}

// inForeground reports whether input is a terminal with this process in its foreground group.
func inForeground(input any) bool {
	file, ok := input.(*os.File)
	if !ok {
		return false
	}
	foreground, err := unix.IoctlGetInt(int(file.Fd()), unix.TIOCGPGRP)
	return err == nil && foreground == unix.Getpgrp()
}

// forwardedSignals are forwarded in addition to the shutdown signals. By default they would terminate
// this process, and with it a command that handles them.
var forwardedSignals = []os.Signal{syscall.SIGQUIT, syscall.SIGUSR1, syscall.SIGUSR2}

// forward sends a signal to the command, unless the terminal has already delivered it.
func (c *child) forward(s os.Signal) {
	number, ok := s.(syscall.Signal)
	if !ok {
		return
	}
	if !c.group && sentByTerminal(number) {
		return
	}
	if asksToExit(number) {
		c.signaled.Store(true)
	}
	c.send(number)
}

// sentByTerminal reports whether a terminal sends the signal to its whole
// foreground group.
func sentByTerminal(s syscall.Signal) bool {
	return s == syscall.SIGINT || s == syscall.SIGHUP || s == syscall.SIGQUIT
}

func asksToExit(s syscall.Signal) bool { return s == syscall.SIGTERM || sentByTerminal(s) }

func (c *child) terminate() { c.send(syscall.SIGTERM) }

func (c *child) kill() { c.send(syscall.SIGKILL) }

// remains reports whether any process is left in the command's group.
func (c *child) remains() bool { return c.group && syscall.Kill(-c.command.Process.Pid, 0) == nil }

// send signals the command's group, or the process if it has no group of its own. Errors are
// ignored, because they mean that no process is left.
func (c *child) send(s syscall.Signal) {
	if c.group {
		_ = syscall.Kill(-c.command.Process.Pid, s)
		return
	}
	_ = c.command.Process.Signal(s)
}

// exitStatus returns the process's exit status as a shell would report it.
func exitStatus(state *os.ProcessState) int {
	if status, ok := state.Sys().(syscall.WaitStatus); ok {
		return shellStatus(status)
	}
	return state.ExitCode()
}

// shellStatus converts a wait status to an exit status, as shells do.
func shellStatus(status syscall.WaitStatus) int {
	if status.Signaled() {
		return ExitSignal + int(status.Signal())
	}
	return status.ExitStatus()
}
